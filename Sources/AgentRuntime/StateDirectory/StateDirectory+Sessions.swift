import ClusterModel
import Glibc
import HighAvailability
import PluginInterfaces
import PostgresControl
import SystemServices

/// A session that the next instance of the agent can resume.
struct SavedSession: Hashable, Sendable {
    /// The plugin's own data.
    var resumption: [UInt8]
    /// It is resumed for this lifetime at most.
    var origin: SessionOrigin
}

/// The files of the sessions with the store. Only the agent's real successor may resume one, because it may hold the leader key.
extension StateDirectory {
    static let sessionFiles = ["session", "session.next", Agent.secondSession]

    /// The session saved since the last boot of this host; an older one is invalid.
    func session(_ name: String = "session") -> SavedSession? {
        guard let value = sessionRecord(name), value["boot"]?.string == Self.boot,
            value["machine"]?.string == Self.machine,
            let session = value["session"]?.string.flatMap({ Hexadecimal.bytes($0) })
        else { return nil }
        let lifetime = value["ttl_ms"]?.integer.flatMap { $0 > 0 ? Duration.milliseconds($0).believable : nil }
        return SavedSession(
            resumption: session, origin: SessionOrigin(name: value["member"]?.string, lifetime: lifetime))
    }

    func save(_ session: SavedSession, as name: String = "session") throws(AgentError) {
        var object: JSONObject = [
            "boot": .string(Self.boot), "machine": .string(Self.machine),
            "session": .string(Hexadecimal.text(session.resumption)),
        ]
        object["lock"] = lockIdentity.map(JSONValue.string)
        if let member = session.origin.name { object["member"] = .string(member) }
        if let lifetime = session.origin.lifetime { object["ttl_ms"] = .integer(lifetime.milliseconds) }
        try write(name, Array(JSONValue.object(object).serialized().utf8))
    }

    /// Removes the sessions that may have come with a copy of this directory, because their agent may still run. Call it with the
    /// lock, and before a guard is started.
    ///
    /// The lock proves that an agent has ended only if it is the same file. If a session does not name that file, a guard that
    /// has outlived its agent here proves as much.
    ///
    /// - Returns: whether such a session was saved since the last boot.
    func removeForeignSessions() throws(AgentError) -> Bool {
        let foreign = Self.sessionFiles.filter { name in
            guard session(name) != nil else { return false }
            return sessionRecord(name)?["lock"]?.string.map { $0 != lockIdentity }
                ?? !SystemFiles.isLocked(path + "/guard.lock")
        }
        for name in foreign where unlink(path + "/" + name) != 0 {
            throw AgentError("cannot remove \(path)/\(name), which may be another agent's session: \(errnoText())")
        }
        return !foreign.isEmpty
    }

    private func sessionRecord(_ name: String) -> JSONValue? { read(name).flatMap { try? JSONValue.parse($0) } }

    /// A copy has another inode, and a snapshot another device. A restart of a container changes neither of a file in a volume.
    private var lockIdentity: String? { Files.facts(path + "/agent.lock").map { "\($0.device):\($0.inode)" } }
}
