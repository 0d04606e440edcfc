import ClusterModel
import PostgresControl

/// Records about data: its directories outside of the data directory, and the old data that was replaced.
extension StateDirectory {
    /// Kinds of old data.
    enum OldDataKind: String {
        /// Replaced by a copy; removed when the copy streams.
        case replaced = "aside"
        /// Left by a failed bootstrap; replaced by the next failed one.
        case failed
    }

    /// Exists while pg_rewind changes the data, which is then a mixture of two servers'. Contains the identity of the data
    /// directory, because someone may have replaced it since.
    private static let rewindingMark = "rewinding"
    /// Exists from before a primary is stopped to follow a remote cluster until it has started as a standby. Contains the
    /// `archive_command` for the WAL that is still to be archived.
    private static let demotingMark = "demoting"

    /// - Parameter directory: the data that pg_rewind is about to change; nil: it is whole.
    func mark(rewinding directory: DataDirectory?) throws(PostgresError) {
        guard let directory else { return remove(Self.rewindingMark) }
        try replace(Self.rewindingMark, Array(directory.identity.utf8))
    }

    /// Whether pg_rewind was interrupted while it changed this data.
    func isHalfRewound(_ directory: DataDirectory) -> Bool {
        read(Self.rewindingMark).map { $0 == Array(directory.identity.utf8) } ?? false
    }

    /// The paths of the temporary WAL copies, which only the agent that made them can use. One that is killed leaves them behind.
    func temporaryCopies() -> [String] {
        let names: [String] = (try? Files.list(path)) ?? []
        return names.filter { $0 == "rewind_wal" || $0.hasPrefix("history.probe.") }.map { "\(path)/\($0)" }
    }

    /// The data was replaced.
    func forgetDamage() {
        remove(Self.rewindingMark)
        remove(Self.demotingMark)
    }

    func mark(demoting archiveCommand: String?) throws(PostgresError) {
        try replace(Self.demotingMark, Array((archiveCommand ?? "").utf8))
    }

    func unmarkDemoting() {
        remove(Self.demotingMark)
    }

    /// The `archive_command` of an interrupted demotion, which may be empty; nil if there was none.
    func demoting() -> String? {
        read(Self.demotingMark).map { String(decoding: $0, as: UTF8.self) }
    }

    func oldData(_ kind: OldDataKind) -> [OldData] {
        guard let bytes = read(kind.rawValue), let rows = (try? JSONValue.parse(bytes))?.array else { return [] }
        return rows.compactMap { row in
            let places = (row.array ?? []).compactMap(\.string)
            // Only data that was moved aside.
            guard let path = places.first, places.allSatisfy({ $0.contains(".diverged-") || $0.contains(".failed-") })
            else { return nil }
            return OldData(path: path, outside: Array(places.dropFirst()))
        }
    }

    func save(_ old: [OldData], _ kind: OldDataKind) throws(PostgresError) {
        if old.isEmpty { return remove(kind.rawValue) }
        let rows = old.map { JSONValue.array($0.places.map(JSONValue.string)) }
        try replace(kind.rawValue, Array(JSONValue.array(rows).serialized().utf8))
    }

    /// The external directories that the data last used: WAL and tablespaces. They remain if only the data directory
    /// is lost.
    func outsidePlaces() -> [String] {
        guard let bytes = read("places"), let places = (try? JSONValue.parse(bytes))?.array else { return [] }
        return places.compactMap(\.string).filter { $0.hasPrefix("/") }
    }

    /// The symbolic links that the data directory last had, as in `HostLayout.links`.
    func links() -> [String: String] {
        guard let bytes = read("links"), let object = (try? JSONValue.parse(bytes))?.object else { return [:] }
        var links: [String: String] = [:]
        for member in object.members where !member.key.isEmpty && !member.key.contains("..") {
            links[member.key] = member.value.string
        }
        return links
    }

    func save(links: [String: String]) throws(PostgresError) {
        if links == self.links() { return }
        var object = JSONObject()
        for (name, target) in links.sorted(by: { $0.key < $1.key }) { object[name] = .string(target) }
        try replace("links", Array(JSONValue.object(object).serialized().utf8))
    }

    func save(outsidePlaces places: [String]) throws(AgentError) {
        if places == outsidePlaces() { return }
        try write("places", Array(JSONValue.array(places.map(JSONValue.string)).serialized().utf8))
    }
}
