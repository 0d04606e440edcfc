import AgentConfiguration
import ArgumentParser
import ClusterModel
import ClusterReports
import ConfigurationTree
import HighAvailability
import PluginInterfaces

/// Whether the copied member has room for the WAL that it keeps until the end of a compressed backup.
struct SourceRoom: Sendable {
    static let interval = Duration.seconds(3)

    private var freeAtFirst: UInt64?
    private var silences = 0

    /// Takes the member's next status, or nil if it does not respond. Returns why it cannot keep more WAL.
    mutating func objection(_ status: MemberReport?) -> String? {
        guard let status, let free = status.details?.freeBytes else {
            silences += 1
            return freeAtFirst == nil || silences >= 20 ? "its agent does not report its free space" : nil
        }
        silences = 0
        let before = freeAtFirst ?? free
        freeAtFirst = before
        if let disk = status.details?.shortDisk { return "the disk of \(disk.path) has only \(disk.size) left" }
        if free < before / 2 { return "half of its free space has been used since the backup began" }
        return status.storageWarnings.first { !status.archiveWarnings.contains($0) }
    }
}

extension BackupSite {
    /// Makes a backup. A compressed one gives way to a directory, which streams its WAL, before it fills the copied member's disk.
    func makeBackup(_ order: BackupOrder, of member: ClusterReport.Member, _ context: JobContext) async throws
        -> BaseBackup
    {
        // An encrypted backup has no other form.
        guard order.mayCompress, settings.tree["wal_archive"]?["encryption_key_file"] == nil else {
            return try await archive.makeBackup(order, context)
        }
        let made = try await ClusterAccess.with(ConnectionOptions.parse(["-c", file])) { access in
            try await whileRoomLasts(on: member, access.api) { try await archive.makeBackup(order, context) }
        }
        if let made { return made }
        var order = order
        order.mayCompress = false
        return try await archive.makeBackup(order, context)
    }

    /// Nil if the work was not begun, or was cancelled, for lack of room.
    private func whileRoomLasts(
        on member: ClusterReport.Member, _ api: any ClusterAPI,
        _ work: @escaping @Sendable () async throws -> BaseBackup
    ) async throws -> BaseBackup? {
        @Sendable func lacksRoom(_ room: inout SourceRoom) async -> Bool {
            guard let base = member.base else { return true }
            let outcome = await api.get("/patroni?details=true", from: base, within: .seconds(5))
            let status = outcome.answer?.json?.object.map { MemberReport($0, name: member.name) }
            guard !Task.isCancelled, let why = room.objection(status) else { return false }
            CommandEnvironment.current.complain(
                "warning: making a directory instead of a compressed backup, for which \(member.name) would have to keep WAL: \(why)"
            )
            return true
        }
        var room = SourceRoom()
        if await lacksRoom(&room) { return nil }
        return try await withThrowingTaskGroup(of: BaseBackup?.self) { [room] group in
            group.addTask { try await work() }
            group.addTask {
                var room = room
                repeat { try await Task.sleep(for: SourceRoom.interval) } while await !lacksRoom(&room)
                return nil
            }
            defer { group.cancelAll() }
            return try await group.next() ?? nil
        }
    }
}
