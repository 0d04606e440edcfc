import ArgumentParser
import ClusterModel
import ClusterReports
import HighAvailability

/// Whether the copied member has room for the WAL that it keeps until the end of a compressed or encrypted backup.
struct SourceRoom {
    /// Whether an objection only changes the backup's form. Otherwise it ends the backup, so it waits for certainty.
    private let hasOtherWay: Bool
    private var first: (position: LSN, free: UInt64)?
    /// The positions of about the last 75 s. The free space is older than they are, because the agent measures it once a minute.
    private var recent: [LSN] = []
    private var silences = 0

    init(hasOtherWay: Bool) { self.hasOtherWay = hasOtherWay }

    /// Takes the member's next status, or nil if it does not respond. Returns why it cannot keep more WAL.
    mutating func objection(_ status: MemberReport?) -> String? {
        guard let position = status?.position, let free = status?.details?.freeForWAL else {
            silences += 1
            recent = Array(recent.dropFirst())
            return hasOtherWay && silences >= 20 ? "its agent does not report the free space for WAL" : nil
        }
        silences = 0
        let first = first ?? (position, free)
        self.first = first
        recent = recent.suffix(25) + [position]
        let kept = max(position, first.position).bytes - first.position.bytes
        let unmeasured = position.bytes - (recent.min() ?? position).bytes
        // WAL that goes into recycled segments takes no space, so only the last one counts against a new measurement.
        let left = hasOtherWay ? min(free, first.free - min(kept, first.free)) : free - min(unmeasured, free)
        guard kept > left, hasOtherWay || left < first.free / 10 else { return nil }
        return
            "the backup holds \(FreeSpace.size(kept)) of WAL, and the disk of pg_wal had \(FreeSpace.size(first.free)) free"
    }

    /// Returns an objection when there is one, or nil when the task is cancelled.
    func watch(_ member: ClusterReport.Member, file: String) async -> String? {
        do {
            return try await ClusterAccess.with(ConnectionOptions.parse(["-c", file])) { access in
                var room = self
                while true {
                    var status: MemberReport?
                    if let base = member.base {
                        let outcome = await access.api.get("/patroni?details=true", from: base, within: .seconds(5))
                        status = outcome.answer?.json?.object.map { MemberReport($0, name: member.name) }
                    }
                    if let objection = room.objection(status) { return objection }
                    try await Task.sleep(for: .seconds(3))
                }
            }
        } catch {
            return Task.isCancelled || !hasOtherWay ? nil : "its agent cannot be asked for the free space: \(error)"
        }
    }
}
