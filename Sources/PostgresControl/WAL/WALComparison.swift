package import ClusterModel
import PluginInterfaces
import SystemServices

/// Looks for proof that a standby has replayed other WAL than a server has on the same timeline.
///
/// That happens if the server has gone back in time, and has continued its timeline once more. Two histories differ in every
/// commit, so the last pages decide. But the WAL receiver overwrites the segment in which replay has stopped with the server's. What
/// remains of that segment is where the standby's last record ended, and where its last checkpoint began.
struct WALComparison {
    let dataDirectory: String
    let control: ControlFile.Content
    let timeline: Timeline
    let replayed: LSN
    let theirs: RemoteServer.Facts
    /// Whether the server still has the segment with a position; nil if it does not say.
    let hasSegment: @Sendable (LSN) async -> Bool?
    /// Reads so many bytes of the server's WAL; nil if that fails.
    let fetch: @Sendable (LSN, Int) async -> [UInt8]?

    private static let mostSegments: UInt64 = 8
    private var pageSize: UInt64 { UInt64(control.geometry.walBlockSize) }
    private var segmentSize: UInt64 { UInt64(control.geometry.walSegmentSize) }

    /// False if the WAL is equal, and also if that cannot be told.
    func showsFork() async -> Bool {
        guard await blocking({ isComparable }) else { return false }
        // The server has stated its position after the standby, and a primary never has fewer records than its standbys.
        if theirs.position < replayed, await !blocking({ lacksOnlyPadding }) { return theirs.isInRecovery == false }
        let segment = WALSegment(replayed, timeline, size: segmentSize)
        if replayed > segment.start {
            if await lastRecordDiffers() { return true }
            if control.data.checkpoint > segment.start, await checkpointDiffers() { return true }
        }
        return await earlierSegmentsDiffer(before: segment.start)
    }

    /// Whether the server has all records of the standby's last segment, and is still filling the rest. Replay of a switch moves
    /// to the segment's end at once. Blocks.
    var lacksOnlyPadding: Bool {
        guard theirs.position < replayed, isComparable, replayed.bytes.isMultiple(of: segmentSize),
            let own = lastPage(before: replayed), let last = own.bytes.lastIndex(where: { $0 != 0 })
        else { return false }
        return own.start.bytes + UInt64(last) < theirs.position.bytes
    }

    /// Segments without a commit can be equal in both histories, so this goes back until it has compared one.
    private func earlierSegmentsDiffer(before start: LSN) async -> Bool {
        var isThere: Bool? = true
        for index in 0..<min(Self.mostSegments, start.bytes / segmentSize) {
            guard let own = await blocking({ lastPage(before: LSN(start.bytes - index * segmentSize)) }) else {
                return false
            }
            // The server logs an error for a segment that it has removed, and for each question that it refuses.
            if isThere != nil { isThere = await hasSegment(own.start) }
            guard isThere != false,
                let other = await serverPage(upTo: min(LSN(own.start.bytes + pageSize), theirs.position))
            else { return false }
            // pg_rewind may have copied the page before the server had filled it.
            let written = own.bytes.prefix(through: own.bytes.lastIndex { $0 != 0 } ?? 0)
            if !other.bytes.starts(with: written) { return true }
            if own.hasCommit { return false }
        }
        return false
    }

    /// Whether the server's history has this position on the standby's timeline. A standby can report an outdated timeline, so
    /// its files must confirm that it has no later one. Blocks.
    private var isComparable: Bool {
        guard WALSegment.isSize(segmentSize), (1024...65536).contains(pageSize), replayed.bytes > segmentSize,
            theirs.systemIdentifier == control.data.systemIdentifier,
            theirs.ancestry.owner(ofSegmentEndingAt: replayed) == timeline
        else { return false }
        let last = WALSegment(LSN(replayed.bytes - 1), timeline, size: segmentSize)
        let names = (try? Files.list(dataDirectory + "/pg_wal")) ?? []
        let versions = names.compactMap { WALSegment(named: $0, size: segmentSize) }.filter { $0.start == last.start }
        return versions.map(\.timeline).max() == timeline
    }

    private func lastRecordDiffers() async -> Bool {
        guard let other = await serverPage(upTo: replayed) else { return false }
        let end = other.bytes.count
        guard other.hasBoundary(at: end) else { return true }
        // Without that boundary, the local file is not what was replayed: `restore_command` has replaced it.
        guard let own = await blocking({ ownPage(at: other.start, count: end) }), own.hasBoundary(at: end) else {
            return false
        }
        return own != other
    }

    private func checkpointDiffers() async -> Bool {
        let checkpoint = control.data.checkpoint
        let offset = checkpoint.bytes % pageSize
        let header = min(UInt64(WALPage.recordHeader), pageSize - offset)
        guard replayed.bytes(aheadOf: checkpoint) >= header,
            let other = await serverPage(upTo: LSN(checkpoint.bytes + header))
        else { return false }
        return !other.hasCheckpoint(at: Int(offset))
    }

    /// The server's page with the last byte before a position; nil if it is not available or cannot be interpreted.
    private func serverPage(upTo end: LSN) async -> WALPage? {
        let start = LSN((end.bytes - 1) / pageSize * pageSize)
        guard let bytes = await fetch(start, Int(end.bytes - start.bytes)) else { return nil }
        let page = WALPage(start: start, bytes: bytes)
        return page.isValid || page.isPadding ? page : nil
    }

    /// Nil unless the page was written for this position of this history. Blocks.
    private func ownPage(at start: LSN, count: Int) -> WALPage? {
        let path = "\(dataDirectory)/pg_wal/\(WALSegment(start, timeline, size: segmentSize).name)"
        let page = WALPage(
            start: start, bytes: Files.read(path, at: Int64(start.bytes % segmentSize), count: count) ?? [])
        return page.isValid && page.timeline >= theirs.ancestry.owner(ofSegmentEndingAt: start) ? page : nil
    }

    /// The last page with records in the segment that ends at this position. Only padding follows it. Blocks.
    private func lastPage(before end: LSN) -> WALPage? {
        var pages = (end.bytes - segmentSize) / pageSize..<end.bytes / pageSize
        var last: WALPage?
        while !pages.isEmpty {
            let middle = pages.lowerBound + UInt64(pages.count / 2)
            let page = ownPage(at: LSN(middle * pageSize), count: Int(pageSize))
            last = page ?? last
            pages = page == nil ? pages.lowerBound..<middle : middle + 1..<pages.upperBound
        }
        return last
    }
}

extension RemoteServer {
    /// Whether the local standby is proved to have replayed other WAL than this server has on the same timeline.
    ///
    /// - Parameter facts: what this server has stated after the standby had reached `replayed`.
    package func hasOtherWAL(thanReplayed replayed: LSN, on timeline: Timeline, _ facts: Facts, within time: Duration)
        async -> Bool
    {
        await comparison(replayed, timeline, facts, until: SystemClock.now() + time)?.showsFork() ?? false
    }

    /// Whether the local standby is ahead of this server only by the unused rest of a segment.
    package func lacksOnlyPadding(ofReplayed replayed: LSN, on timeline: Timeline, _ facts: Facts) async -> Bool {
        guard facts.position < replayed,
            let comparison = await comparison(replayed, timeline, facts, until: SystemClock.now())
        else { return false }
        return await blocking { comparison.lacksOnlyPadding }
    }

    private func comparison(_ replayed: LSN, _ timeline: Timeline, _ facts: Facts, until: Instant) async
        -> WALComparison?
    {
        guard let control = try? await ControlFile.load(dataDirectory: layout.dataDirectory) else { return nil }
        let target = ConnectionTarget(endpoint, of: layout, isReplication: true)
        return WALComparison(
            dataDirectory: layout.dataDirectory, control: control, timeline: timeline, replayed: replayed, theirs: facts
        ) { position in
            await hasWAL(from: position, within: (until - SystemClock.now()) / 4)
        } fetch: { start, count in
            try? await PostgresConnection.with(target, within: until - SystemClock.now()) {
                connection throws(PostgresError) in
                try await connection.wal(from: start, count: count, on: timeline, until: until)
            }
        }
    }
}
