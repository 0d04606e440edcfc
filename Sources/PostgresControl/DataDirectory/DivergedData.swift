package import ClusterModel
package import PluginInterfaces

/// Data that an agent keeps although its cluster went on without it: a data directory that was moved aside, or the WAL that
/// pg_rewind would have removed.
package struct DivergedData: Hashable, Sendable {
    /// By which an operator names it.
    package var name: String
    /// When it was set aside.
    package var time: WallTime
    package var member: String
    /// The timeline of the data.
    package var timeline: Timeline
    /// Where the leader's history left it, and its end; nil if that is not known.
    package var fork: LSN?
    package var end: LSN?
    /// How many transactions committed after the fork; nil if that is not known.
    package var transactions: Int?
    /// In bytes.
    package var size: UInt64
    /// The data directory; nil if only WAL was kept.
    package var directory: OldData?

    package init(
        name: String = "", time: WallTime, member: String, timeline: Timeline, fork: LSN?, end: LSN?,
        transactions: Int?, size: UInt64, directory: OldData? = nil
    ) {
        self.name = name
        self.time = time
        self.member = member
        self.timeline = timeline
        self.fork = fork
        self.end = end
        self.transactions = transactions
        self.size = size
        self.directory = directory
    }

    init?(name: String, _ value: JSONValue) {
        guard let time = value["time"]?.string.flatMap({ WallTime.parse($0)?.time }),
            let member = value["member"]?.string, let size = value["size"]?.integer
        else { return nil }
        func position(_ key: String) -> LSN? { value[key]?.string.flatMap { LSN(text: $0) } }
        self.init(
            name: name, time: time, member: member, timeline: Timeline(stored: value["timeline"]) ?? Timeline(0),
            fork: position("fork"), end: position("end"),
            transactions: value["transactions"]?.integer.flatMap { Int(exactly: $0) }, size: UInt64(max(0, size)))
        let places = value["data"]?.array?.compactMap(\.string) ?? []
        if let first = places.first {
            // They will be removed one day: only what was moved aside.
            guard places.allSatisfy({ $0.hasPrefix("/") && $0.contains(".diverged-") }) else { return nil }
            directory = OldData(path: first, outside: Array(places.dropFirst()))
        }
    }

    var document: JSONValue {
        var object: JSONObject = [
            "member": .string(member), "time": .string(time.iso8601()), "timeline": .integer(Int64(timeline.number)),
            "size": .integer(Int64(clamping: size)),
        ]
        if let fork { object["fork"] = .string(fork.description) }
        if let end { object["end"] = .string(end.description) }
        if let transactions { object["transactions"] = .integer(Int64(transactions)) }
        if let directory { object["data"] = .array(directory.places.map(JSONValue.string)) }
        return .object(object)
    }
}

/// `<state_dir>/diverged`: for each piece of diverged data a directory with its description, and with its WAL if that is all
/// that was kept. All calls block.
package struct DivergedDirectory: Hashable, Sendable {
    package var path: String

    package init(stateDirectory: String) {
        path = stateDirectory + "/diverged"
    }

    /// Where the next one is prepared.
    package var draft: String { path + "/.new" }

    private static let description = "description.json"

    /// What is kept, oldest first.
    package func list() throws(PostgresError) -> [DivergedData] {
        var found: [DivergedData] = []
        for name in try Files.list(path) ?? [] where !name.hasPrefix(".") {
            guard let text = try Files.readText("\(path)/\(name)/\(Self.description)"),
                let value = try? JSONValue.parse(text), let data = DivergedData(name: name, value)
            else { continue }
            // An operator has removed it by hand.
            if let directory = data.directory, !Files.exists(directory.path) { continue }
            found.append(data)
        }
        return found.sorted { ($0.time, $0.name) < ($1.time, $1.name) }
    }

    /// Creates an empty draft.
    package func prepare() throws(PostgresError) {
        try Files.makeDirectory(path, mode: 0o700)
        try Files.makeDirectory(draft, mode: 0o700)
    }

    /// Adds a description to the draft, and gives it its name.
    package func add(_ data: DivergedData) throws(PostgresError) -> DivergedData {
        var data = data
        // 2026-12-17-183511
        let time = data.time.iso8601(fractionDigits: 0, separator: "-", zone: "").replacing(":", with: "")
        data.name = time
        var attempt = 1
        while Files.exists("\(path)/\(data.name)") {
            attempt += 1
            data.name = "\(time)-\(attempt)"
        }
        try Files.replace("\(draft)/\(Self.description)", with: Array(data.document.serialized().utf8), mode: 0o600)
        try Files.move(draft, to: "\(path)/\(data.name)")
        return data
    }

    /// The data directory, or the directory that has only `pg_wal`.
    package func place(of data: DivergedData) -> String { data.directory?.path ?? "\(path)/\(data.name)" }

    package func wal(of data: DivergedData) -> String { place(of: data) + "/pg_wal" }

    /// The command that removes it, the description last.
    package func removal(of data: DivergedData) -> PluginCommand {
        PluginCommand(
            "rm", ["-rf", "--"] + (data.directory?.places ?? []) + ["\(path)/\(data.name)"], deadline: .seconds(3600))
    }

    /// The timeline of the data, with its ancestors.
    package func history(of data: DivergedData) throws(PostgresError) -> TimelineAncestry {
        try TimelineAncestry.read(dataDirectory: place(of: data), timeline: data.timeline)?.ancestry
            ?? TimelineAncestry(timeline: data.timeline)
    }
}
