public import ClusterModel

/// The disks that PostgreSQL writes to: how much is free, and how long that lasts.
public struct DiskWatch: Hashable, Sendable {
    private struct Warning: Hashable, Sendable {
        var left: Duration
        var bytes: UInt64
    }

    private struct Mark: Hashable, Sendable {
        var at: Instant
        var bytes: UInt64
    }

    /// As last measured, one for each disk.
    public private(set) var spaces: [FreeSpace] = []
    /// A disk with less free space than `minimum_free_space`.
    private(set) var short: FreeSpace?
    /// A disk that would be short without the temporary files of queries too, and since when. A switchover would only end such a
    /// query, as a full disk does, and all other sessions with it.
    private(set) var lastinglyShort: FreeSpace?
    private(set) var shortSince: Instant = .distantFuture
    /// When another member was last seen to lead with such a disk.
    var leaderWasShortAt: WallTime?
    /// One measurement a minute, for six hours.
    private var marks: [String: [Mark]] = [:]
    /// The last warning about each disk.
    private var told: [String: Warning] = [:]

    /// PostgreSQL needs one more WAL segment than this.
    package static let least: UInt64 = 16 << 20
    /// Over how many minutes a trend is looked for. Each time has so many parts, and the disk must fill in all of them.
    private static let spans = [360, 120, 40, 10]
    private static let parts = 4
    /// A disk that has filled for so long goes on.
    private static let trend: Duration = .seconds(3 * 3600)

    package init() {}

    mutating func note(_ measured: [FreeSpace], least: UInt64, at now: Instant) {
        spaces = measured
        func shortest(by bytes: (FreeSpace) -> UInt64, wasShort: Bool) -> FreeSpace? {
            // A quarter more ends the shortage, so that it does not come and go.
            let limit = wasShort ? least + least / 4 : least
            return measured.filter { bytes($0) < limit }.min { bytes($0) < bytes($1) }
        }
        short = shortest(by: \.bytes, wasShort: short != nil)
        let wasShort = lastinglyShort != nil
        lastinglyShort = shortest(by: \.bytesAfterQueries, wasShort: wasShort)
        if lastinglyShort != nil, !wasShort { shortSince = now }
        for space in measured {
            var known = marks[space.path] ?? []
            if let last = known.last, now - last.at < .seconds(55) { continue }
            known.append(Mark(at: now, bytes: space.bytes))
            marks[space.path] = known.suffix(Self.spans[0] + 1)
        }
        marks = marks.filter { mark in measured.contains { $0.path == mark.key } }
        // After space was freed, a disk that fills again is news again.
        told = told.filter { path, last in measured.contains { $0.path == path && $0.bytes / 2 <= last.bytes } }
    }

    /// A disk on which PostgreSQL needs space to start, and finds none.
    var full: FreeSpace? { spaces.first { $0.bytes < Self.least && !$0.path.contains("/pg_tblspc/") } }

    /// Whether a disk, also that of a tablespace, has so little space that writes fail.
    var failsWrites: Bool { spaces.contains { $0.bytesAfterQueries < Self.least } }

    /// When the disk is full; nil if it does not fill.
    ///
    /// Loading data or sorting it fills a disk for a while, and then no more. So only a trend counts that has lasted for hours,
    /// or for as long as the disk still will.
    public func lasts(_ space: FreeSpace) -> Duration? {
        let known = marks[space.path] ?? []
        return Self.spans.compactMap { Self.left(space.bytes, by: Array(known.suffix($0 + 1))) }.min()
    }

    private static func left(_ bytes: UInt64, by marks: [Mark]) -> Duration? {
        guard marks.count > parts, let first = marks.first, let last = marks.last else { return nil }
        let edges = (0...parts).map { marks[(marks.count - 1) * $0 / parts] }
        var rate = UInt64.max
        for (before, after) in zip(edges, edges.dropFirst()) {
            guard before.bytes > after.bytes else { return nil }
            let seconds = UInt64(max(1, (after.at - before.at).milliseconds / 1000))
            rate = min(rate, (before.bytes - after.bytes) / seconds)
        }
        guard rate > 0, bytes / rate < 100_000_000 else { return nil }
        let left = Duration.seconds(Int64(bytes / rate))
        return last.at - first.at >= min(left, trend) ? left : nil
    }

    /// The disks that are full within a day, in words.
    public var warnings: [String] { filling.map(\.text) }

    var filling: [(space: FreeSpace, left: Duration, text: String)] {
        spaces.compactMap { space in
            guard let left = lasts(space), left < WALBudget.horizon else { return nil }
            return (
                space, left,
                "the disk of \(space.path) has \(space.size) left and will be full in about \(WALBudget.words(left))"
            )
        }
    }

    /// Whether to warn of a disk again: each time when half of the time is gone.
    mutating func isNews(_ space: FreeSpace, _ left: Duration) -> Bool {
        if let before = told[space.path], left > before.left / 2 { return false }
        told[space.path] = Warning(left: left, bytes: space.bytes)
        return true
    }
}

extension HAMachine {
    mutating func diskMeasured(_ spaces: [FreeSpace]) {
        let before = world.disks.lastinglyShort
        world.disks.note(spaces, least: world.settings.minimumFreeSpace, at: world.now)
        if (before == nil) != (world.disks.lastinglyShort == nil) { world.publication.outdate() }
        retryIfSpaceWasFreed(spaces)
        if let space = spaces.first(where: \.holdsWAL) { walDiskMeasured(space.bytes) }
        // If slots are the cause, that was said with the remedy.
        guard world.tightSlots.allSatisfy({ ReplicationSlot.ofAgent.contains($0.name) }) else { return }
        for (space, left, text) in world.disks.filling where world.disks.isNews(space, left) {
            record(
                "disk.filling", .warning, text,
                [Fact("path", space.path), Fact("free_bytes", number: space.bytes)])
        }
    }
}
