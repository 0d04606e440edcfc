package import ClusterModel
import Glibc
package import PluginInterfaces
import Synchronization

/// Searches the WAL of one history with pg_waldump, a segment at a time.
package struct WALSearch: Sendable {
    /// Runs a command, and passes on the lines of both its streams.
    package typealias Run = @Sendable (PluginCommand, @escaping @Sendable (String) -> Void) async -> CommandEnd
    /// Puts a segment at a path. Returns false if there is no such segment.
    package typealias Fetch = @Sendable (WALSegment, String) async throws -> Bool
    /// Passes on the records in a range that pass pg_waldump's options. Returns its complaint about an invalid record.
    package typealias Read =
        @Sendable ([String], Range<LSN>, @escaping @Sendable (DumpedRecord) -> Void) async throws -> String?

    /// In the order of their positions.
    package var segments: [WALSegment]
    private let read: Read

    package init(_ segments: [WALSegment], read: @escaping Read) {
        self.segments = segments
        self.read = read
    }

    /// The last record that begins at or after `start`, and before `limit`.
    ///
    /// - Parameter limit: where a record is known to begin. An invalid record before it is an error, because it may hide the match.
    package func last(
        _ options: [String], from start: LSN = .zero, before limit: LSN? = nil,
        where matches: @escaping @Sendable (DumpedRecord) -> Bool
    ) async throws -> DumpedRecord? {
        for segment in segments.reversed() where segment.end > start && segment.start < limit ?? LSN(.max) {
            if let found = try await ends(segment, options, start, limit, matches)?.last { return found }
        }
        return nil
    }

    /// The first record that begins at or after `start`.
    package func first(
        _ options: [String], from start: LSN, where matches: @escaping @Sendable (DumpedRecord) -> Bool
    ) async throws -> DumpedRecord? {
        for segment in segments where segment.end > start {
            if let found = try await ends(segment, options, start, nil, matches)?.first { return found }
        }
        return nil
    }

    /// Passes on all records in a range. An invalid or missing one is an error.
    package func each(in range: Range<LSN>, _ onRecord: @escaping @Sendable (DumpedRecord) -> Void) async throws {
        guard let complaint = try await read([], range, onRecord) else { return }
        throw PostgresError(.malformed, "the WAL is damaged: \(complaint)")
    }

    /// pg_waldump's complaint about the first invalid record in these segments, which must have no gap.
    package func damage() async throws -> String? {
        guard let first = segments.first, let last = segments.last else { return nil }
        return try await read(["--rmgr=Tablespace"], first.start..<last.end) { _ in }
    }

    /// The first and the last match that begin in a segment.
    private func ends(
        _ segment: WALSegment, _ options: [String], _ start: LSN, _ limit: LSN?,
        _ matches: @escaping @Sendable (DumpedRecord) -> Bool
    ) async throws -> (first: DumpedRecord, last: DumpedRecord)? {
        // The last record may continue in the following segments.
        let reach = LSN(segment.end.bytes &+ 16 << 20)
        let whole = segments.reduce(segment.end) { $1.start == $0 && $0 < reach ? $1.end : $0 }
        let end = max(segment.start, min(whole, reach, limit ?? whole))
        let found = Mutex<(first: DumpedRecord, last: DumpedRecord)?>(nil)
        let complaint = try await read(options, segment.start..<end) { record in
            guard record.position >= start, record.position < segment.end, matches(record) else { return }
            found.withLock { $0 = ($0?.first ?? record, record) }
        }
        if let complaint, limit != nil {
            throw PostgresError(.malformed, "the WAL in \(segment.name) is damaged: \(complaint)")
        }
        return found.withLock { $0 }
    }
}

extension WALSearch {
    /// Searches segments that are fetched into a temporary directory when they are needed.
    package static func with<Value>(
        _ segments: [WALSegment], _ layout: PostgresLayout, run: @escaping Run, fetch: @escaping Fetch,
        _ body: (WALSearch) async throws -> Value
    ) async throws -> Value {
        let scratch = try Files.temporaryDirectory("matriarch-search")
        defer { try? Files.removeTree(scratch) }
        return try await body(
            WALSearch(segments) { options, range, onRecord in
                // pg_waldump reads one timeline, and does not compare a file's name with its pages.
                let needed = segments.filter { $0.end > range.lowerBound && $0.start < range.upperBound }
                let names = needed.map { WALSegment($0.start, Timeline(1), size: $0.size).name }
                for name in try Files.list(scratch) ?? [] where !names.contains(name) { unlink("\(scratch)/\(name)") }
                for (segment, name) in zip(needed, names) where !Files.exists("\(scratch)/\(name)") {
                    if try await fetch(segment, "\(scratch)/\(name)") { continue }
                    throw PostgresError(.file, "\(segment.name) was removed during the search of the WAL: try again")
                }
                let messages = LineCollector(limit: 3)
                let command = PluginCommand(
                    layout.program("pg_waldump"),
                    options + ["-p", scratch, "-s", "\(range.lowerBound)", "-e", "\(range.upperBound)"],
                    environment: ["LC_ALL": "C", "TZ": "UTC"], deadline: .seconds(600))
                let end = await run(command) { line in
                    if let record = DumpedRecord(line) { onRecord(record) } else { messages.append(line) }
                }
                // Neither is an error that no record begins in the range, nor that the range ends inside a record.
                let said = messages.ending
                if end.isSuccess || said.contains("could not find a valid record")
                    || said.contains("missing contrecord")
                {
                    return nil
                }
                guard let start = said.firstRange(of: "error in WAL record") else {
                    throw PostgresError(.program, "pg_waldump \(end.explanation): \(said)")
                }
                return String(said[start.lowerBound...])
            })
    }

    /// Searches the segments that the data of a layout has of its own history, up to a position.
    package static func withOwnWAL<Value>(
        _ layout: PostgresLayout, _ history: TimelineAncestry, through end: LSN, run: @escaping Run,
        _ body: (WALSearch) async throws -> Value
    ) async throws -> Value {
        let wal = layout.dataDirectory + "/pg_wal/"
        let size = UInt64(try await ControlFile.load(dataDirectory: layout.dataDirectory)?.geometry.walSegmentSize ?? 0)
        let own = (try Files.list(wal) ?? []).compactMap { WALSegment(named: $0, size: size) }.filter {
            $0.start < end && history.owner(ofSegmentEndingAt: $0.end) == $0.timeline
        }
        return try await with(
            own.sorted { $0.start < $1.start }, layout, run: run, fetch: { symlink(wal + $0.name, $1) == 0 }, body)
    }
}
