import ClusterModel
import Glibc
import PostgresControl

/// Whose records are in the directory. Somebody may change `scope`, or put other data in the place of the old: then what is
/// known of the former cluster says nothing about the new one. It is set aside, and comes back with its cluster.
extension StateDirectory {
    /// Records with the same subject.
    enum Family: String, CaseIterable {
        /// The cluster in the store.
        case cluster
        /// What the data has been in that cluster.
        case history
        /// The data, whatever cluster it belongs to.
        case data

        fileprivate var names: [String] {
            switch self {
            case .cluster:
                [
                    "session", "session.next", "session.second", "grants", "initialize", "migration", "last_start",
                    "aside",
                    "failed", "decisions", "decisions.old",
                ]
            case .history: ["promotion", "twin", "forked"]
            case .data: ["demoting", "unarchived"]
            }
        }
    }

    private static let subjects = "subjects"

    /// The subject of each family; nil if an earlier release has written the records.
    private func subject(of family: Family) -> String? {
        read(Self.subjects).flatMap { try? JSONValue.parse($0) }?[family.rawValue]?.string
    }

    private func save(_ subject: String, of family: Family) throws(AgentError) {
        var all = read(Self.subjects).flatMap { try? JSONValue.parse($0) }?.object ?? JSONObject()
        all[family.rawValue] = .string(subject)
        try write(Self.subjects, Array(JSONValue.object(all).serialized().utf8))
    }

    /// Sets the records aside that have another subject, and brings back those of this one. If that is interrupted, it can be
    /// repeated.
    ///
    /// - Returns: the former subject, if it was another one.
    @discardableResult
    func take(_ family: Family, of subject: String) throws(AgentError) -> String? {
        let before = self.subject(of: family)
        do throws(PostgresError) {
            if let before, before != subject {
                let place = place(family, before)
                try Files.makeDirectory(path + "/" + Self.others, mode: 0o700)
                try Files.makeDirectory(place, mode: 0o700)
                for name in family.names where Files.exists("\(path)/\(name)") {
                    try Files.move("\(path)/\(name)", to: "\(place)/\(name)")
                }
            }
            if before != subject {
                do throws(AgentError) {
                    try save(subject, of: family)
                } catch {
                    // Nothing depends on it yet, so a full disk is no reason not to start.
                    if before != nil { throw PostgresError(.file, error.description) }
                }
            }
            let place = place(family, subject)
            if !Files.exists(place) { return before == subject ? nil : before }
            for name in family.names where Files.exists("\(place)/\(name)") && !Files.exists("\(path)/\(name)") {
                try Files.move("\(place)/\(name)", to: "\(path)/\(name)")
            }
            rmdir(place)
            return before == subject ? nil : before
        } catch {
            throw AgentError(
                "cannot move aside the records in state_dir \(path) that belong to \(before ?? subject): \(error)")
        }
    }

    // MARK: - Data

    /// Takes the records about the data that was found when the agent started.
    ///
    /// - Parameter identifier: its system identifier; nil if there is no data, or it cannot be read.
    func take(data identifier: String?, in cluster: String) throws(AgentError) {
        if let identifier {
            try take(.history, of: "\(cluster) \(identifier)")
            try take(.data, of: identifier)
        } else if let known = subject(of: .history), !known.hasPrefix(cluster + " ") {
            try take(.history, of: cluster + " ")
        }
    }

    /// There is new data, made or copied by this agent. All records are about that from now on.
    func note(data identifier: String, in cluster: String) throws(AgentError) {
        for (family, subject) in [(Family.history, "\(cluster) \(identifier)"), (.data, identifier)]
        where self.subject(of: family) != subject {
            try save(subject, of: family)
        }
    }

    // MARK: - Places

    private static let others = "others"

    /// Where the records are kept while the directory has another subject.
    private func place(_ family: Family, _ subject: String) -> String {
        let name = subject.replacing("%", with: "%25").replacing("/", with: "%2F")
        // File names are limited.
        let end = String(decoding: name.utf8.suffix(200), as: UTF8.self)
        return "\(path)/\(Self.others)/\(family.rawValue).\(end)"
    }
}
