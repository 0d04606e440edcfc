import AgentConfiguration
import ClusterReports
import PluginInterfaces
import PostgresControl

/// What systemd-logind does with a user's shared memory when that user's last session ends.
struct LoginManager: Hashable, Sendable {
    /// `RemoveIPC`
    var removesIPC = true
    /// It spares the users up to this ID.
    var lastSystemUser: UInt32 = 999

    /// Nil if logind is not running. Blocks.
    static func read(
        text: (String) -> String? = { (try? Files.readText($0)) ?? nil },
        list: (String) -> [String]? = { (try? Files.list($0)) ?? nil }
    ) -> LoginManager? {
        guard list("/run/systemd/seats") != nil else { return nil }
        var manager = LoginManager()
        // Of files with the same name, only the first counts. Drop-ins apply in the order of their names.
        let places = ["/etc", "/run", "/usr/local/lib", "/usr/lib"].map { $0 + "/systemd/logind.conf" }
        let dropIns = Set(places.flatMap { list($0 + ".d") ?? [] }).filter { $0.hasSuffix(".conf") }.sorted()
        for ending in [""] + dropIns.map({ ".d/" + $0 }) {
            manager.apply(places.compactMap { text($0 + ending) }.first ?? "")
        }
        for line in (text("/etc/login.defs") ?? "").split(whereSeparator: \.isNewline) {
            let words = line.split(whereSeparator: \.isWhitespace)
            guard words.count > 1, words[0] == "SYS_UID_MAX", let last = UInt32(words[1]) else { continue }
            // Most builds of systemd keep the limit that they were compiled with, so a higher one proves nothing.
            manager.lastSystemUser = min(last, LoginManager().lastSystemUser)
        }
        return manager
    }

    private mutating func apply(_ file: String) {
        var section = ""
        for line in file.split(whereSeparator: \.isNewline).map(\.trimmed) {
            if line.hasPrefix("[") { section = line }
            let parts = line.split(separator: "=", maxSplits: 1).map(\.trimmed)
            guard section == "[Login]", parts.count == 2, parts[0] == "RemoveIPC" else { continue }
            if ["1", "yes", "y", "true", "t", "on"].contains(parts[1].lowercased()) { removesIPC = true }
            if ["0", "no", "n", "false", "f", "off"].contains(parts[1].lowercased()) { removesIPC = false }
        }
    }
}

extension DoctorRules {
    static func sharedMemory(_ settings: Settings, _ host: HostFacts) -> [DoctorFinding] {
        let data = host.places[settings.postgresql.dataDirectory]
        let user = data.flatMap { $0.kind == .directory ? $0.owner : nil } ?? host.account
        guard let manager = host.loginManager, manager.removesIPC, user > manager.lastSystemUser else { return [] }
        return [
            DoctorFinding(
                .programs, .warning,
                "PostgreSQL's user ID \(user) is above \(manager.lastSystemUser), so systemd-logind removes the server's "
                    + "shared memory when that user logs out, and new connections then fail",
                remedy: "set RemoveIPC=no in the section [Login] of /etc/systemd/logind.conf or of the drop-in that "
                    + "sets it, and restart systemd-logind")
        ]
    }
}
