package import ClusterModel
import PluginInterfaces

/// Checks that a recovery without a target has replayed all of the archive.
///
/// PostgreSQL takes an invalid record or a missing file for the end of the WAL, and promotes the server without an error.
package enum ArchiveEnd {
    /// What pg_waldump says where the WAL ends in a segment that was copied before it was full.
    private static let naturalEnds = ["got 0", "invalid magic number 0000", "unexpected pageaddr"]

    /// What the promoted data of a layout lacks; nil if it lacks nothing, or if its recovery had a target.
    ///
    /// - Parameters:
    ///   - began: when the recovery began. Later commits may have reached the archive only after its end. Nil if
    ///     `restore_command` never reports a file as missing that the archive has.
    ///   - published: how far the leader of the running cluster had archived the WAL by then.
    package static func shortfall(
        _ layout: PostgresLayout, restoreCommand: String, began: WallTime?,
        published: (systemIdentifier: String, end: LSN)? = nil, run: @escaping WALSearch.Run
    ) async throws(PostgresError) -> String? {
        let data = layout.dataDirectory
        guard let (control, geometry) = try await ControlFile.load(dataDirectory: data) else { return nil }
        var steps = try TimelineAncestry.read(dataDirectory: data, of: control).steps
        guard let end = steps.popLast(), end.reason.hasPrefix("no recovery target") else { return nil }
        let size = UInt64(geometry.walSegmentSize)
        let position = end.switchpoint
        let history = TimelineAncestry(timeline: end.timeline, steps: steps)
        let nearby = history.segments(LSN(position.bytes(aheadOf: LSN(1)))...LSN(position.bytes + 3 * size), size: size)
        // Behind a longer gap, one of these is found if the archive goes on for as long again.
        let distant = (2...12).map { WALSegment(LSN(position.bytes + size << $0), end.timeline, size: size) }
        let scratch = try Files.temporaryDirectory("matriarch-end")
        defer { try? Files.removeTree(scratch) }
        // From the last one: a running cluster archives in the other order, which must not look like a gap.
        var archived: Set<WALSegment> = []
        for segment in (nearby + distant).reversed() {
            let path = "\(scratch)/\(segment.name)"
            let line = ArchiveCall.line(restoreCommand, file: segment.name, path: path, dataDirectory: data)
            let script = "cd \(ArchiveCommandLine.quoted(data)) && \(line)"
            if await run(PluginCommand("/bin/sh", ["-c", script], deadline: .seconds(600)), { _ in }).isSuccess,
                Files.exists(path)
            {
                archived.insert(segment)
            }
            if !nearby.contains(segment) { try Files.remove(path) }
        }
        let problem = "the recovery has ended at \(position), before the end of the archive"
        let remedy = "Later commits cannot be recovered from this backup. To accept that, specify a recovery target"
        let unbroken = Array(
            nearby.drop { $0.end <= position && !archived.contains($0) }.prefix(while: archived.contains))
        if let gap = nearby.first(where: { $0.end > position && !archived.contains($0) }) {
            if archived.contains(where: { $0.start > gap.start }) {
                return "\(problem): \(gap.name) is missing. \(remedy)"
            }
            if let published, published.systemIdentifier == control.systemIdentifier, published.end > gap.start {
                return
                    "\(problem): \(gap.name) is missing, and the leader's WAL extends to \(published.end). \(remedy)"
            }
        }
        do {
            let (damage, next) = try await WALSearch.with(
                unbroken, layout, run: run,
                fetch: {
                    try Files.link($1, to: "\(scratch)/\($0.name)")
                    return true
                },
                { search in
                    (
                        try await search.damage(),
                        try await search.first(DumpedRecord.ofTransactions, from: position) { $0.time != nil }
                    )
                })
            if damage == nil, let began, let next, next.time ?? began < began {
                return
                    "\(problem), which has a later transaction at \(next.position). restore_command may have failed for a moment, or archiving is behind: try again"
            }
            guard let damage,
                archived.contains(where: { $0.start > position }) || !naturalEnds.contains(where: damage.contains)
            else { return nil }
            return "\(problem): \(damage). \(remedy)"
        } catch {
            throw PostgresError(.program, "cannot check where the archive ends: \(error)")
        }
    }
}
