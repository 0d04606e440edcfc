package import ClusterModel

/// The transactions that changed data and committed in a piece of WAL, from the lines of `pg_waldump`.
package struct CommittedTransactions: Hashable, Sendable {
    /// What a transaction did to one table.
    package struct Change: Hashable, Sendable {
        package var inserted = 0
        package var updated = 0
        package var deleted = 0
        /// The whole file was removed: the table was truncated, dropped or rewritten.
        package var isFileRemoved = false
    }

    package struct Transaction: Hashable, Sendable {
        package var id: UInt32
        package var time: WallTime?
        /// Empty if they were made long before the commit.
        package var changes: [RelationFile: Change]
    }

    /// The first ones, in the order of their commits.
    package private(set) var first: [Transaction] = []
    package private(set) var count = 0
    /// Files that were made in this WAL. On another server, a file with the same number belongs to another table.
    package private(set) var newFiles: Set<RelationFile> = []

    private let limit: Int
    private let fork: LSN
    /// What the transactions that have not ended yet have done so far.
    private var open: [UInt32: [RelationFile: Change]] = [:]
    /// Whether there was any record.
    private(set) var hasRecords = false
    private static let mostOpen = 100_000
    /// `pg_statistic`, `pg_statistic_ext_data` and their TOAST tables, which ANALYZE writes.
    private static let statistics: Set<UInt32> = [2619, 2840, 3429, 3430]
    private static let firstOfUsers: UInt32 = 16384

    /// - Parameters:
    ///   - fork: only transactions that committed after this position are counted.
    ///   - limit: how many of them are described.
    init(after fork: LSN, limit: Int) {
        self.fork = fork
        self.limit = limit
    }

    /// All changes of system catalogs count as those of one table with the number 0.
    package static func isCatalog(_ file: RelationFile) -> Bool { file.number == 0 }

    /// Takes a line of pg_waldump.
    mutating func take(_ line: String) {
        if let record = DumpedRecord(line) { take(record) }
    }

    mutating func take(_ record: DumpedRecord) {
        hasRecords = true
        let id = record.transaction
        let position = record.position
        let verb = record.verb
        let rest = record.rest
        switch record.manager {
        case "Transaction": return end(record)
        case "Heap", "Heap2": change(id, verb, rest)
        case "Storage" where verb == "CREATE" && position >= fork && newFiles.count < Self.mostOpen:
            if let file = RelationFile(path: rest) { newFiles.insert(file) }
        default: break
        }
        // A transaction that only locks rows, or uses a sequence, is known to have changed nothing.
        if id != 0, open[id] == nil, open.count < Self.mostOpen { open[id] = [:] }
    }

    private mutating func change(_ id: UInt32, _ verb: Substring, _ rest: Substring) {
        guard let place = rest.text(after: "blkref #0: rel "),
            var file = RelationFile(text: place.prefix { $0 != " " }), !Self.statistics.contains(file.number),
            open.count < Self.mostOpen || open[id] != nil
        else { return }
        var change = Change()
        switch verb.prefix(while: { $0 != "+" }) {
        case "INSERT": change.inserted = 1
        // `3 tuples`, since version 16 `ntuples: 3`.
        case "MULTI_INSERT":
            change.inserted = Decimal.number(rest.drop { !$0.isNumber }.prefix(while: \.isNumber)) ?? 1
        case "UPDATE", "HOT_UPDATE": change.updated = 1
        case "DELETE": change.deleted = 1
        default: return
        }
        if file.number < Self.firstOfUsers { file = RelationFile(tablespace: 0, database: file.database, number: 0) }
        open[id, default: [:]][file, default: Change()].add(change)
    }

    /// `COMMIT 2026-12-20 01:13:32.903980 UTC; subxacts: 728`, `COMMIT_PREPARED 732: 2026-...`, `ABORT ...`.
    private mutating func end(_ record: DumpedRecord) {
        guard let id = record.ended else { return }
        let parts = record.rest.split(separator: "; ")
        func list(_ name: String) -> [Substring] {
            parts.first { $0.hasPrefix(name) }?.dropFirst(name.count).split(separator: " ") ?? []
        }
        let known = open.removeValue(forKey: id)
        var changes = known ?? [:]
        for child in list("subxacts:") {
            guard let child = Decimal.number(child, as: UInt32.self), let more = open.removeValue(forKey: child) else {
                continue
            }
            changes.merge(more) { $0.adding($1) }
        }
        guard record.position >= fork, record.verb.hasPrefix("COMMIT") else { return }
        for path in list("rels:") {
            // One that was made here was never anywhere else.
            guard let file = RelationFile(path: path), !newFiles.contains(file) else { continue }
            changes[file, default: Change()].isFileRemoved = true
        }
        // Of a transaction without any other record, the changes are further back.
        if changes.isEmpty, known != nil { return }
        count += 1
        if first.count < limit { first.append(Transaction(id: id, time: record.time, changes: changes)) }
    }
}

extension CommittedTransactions.Change {
    mutating func add(_ other: Self) {
        inserted += other.inserted
        updated += other.updated
        deleted += other.deleted
        isFileRemoved = isFileRemoved || other.isFileRemoved
    }

    func adding(_ other: Self) -> Self {
        var sum = self
        sum.add(other)
        return sum
    }
}
