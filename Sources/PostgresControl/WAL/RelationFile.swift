import ClusterModel

/// The file of a table or another relation, as WAL names it: tablespace, database and number (`relfilenode`).
package struct RelationFile: Hashable, Sendable, Comparable, CustomStringConvertible {
    package var tablespace: UInt32
    /// 0 for the tables that all databases share.
    package var database: UInt32
    package var number: UInt32

    package init(tablespace: UInt32, database: UInt32, number: UInt32) {
        self.tablespace = tablespace
        self.database = database
        self.number = number
    }

    /// Parses `1663/5/16384`.
    init?(text: some StringProtocol) {
        let numbers = text.split(separator: "/").map { Decimal.number($0, as: UInt32.self) }
        guard numbers.count == 3, let tablespace = numbers[0], let database = numbers[1], let number = numbers[2] else {
            return nil
        }
        self.init(tablespace: tablespace, database: database, number: number)
    }

    /// Parses a path in the data directory: `base/5/16384`, `global/1262`, `pg_tblspc/16400/PG_15_202209061/5/16384`.
    init?(path: some StringProtocol) {
        let parts = path.split(separator: "/")
        // Other forks than the main one have a suffix: `16384_init`.
        guard let number = parts.last?.split(separator: "_").first else { return nil }
        switch (parts.first, parts.count) {
        case ("base", 3): self.init(text: "1663/\(parts[1])/\(number)")
        case ("global", 2): self.init(text: "1664/0/\(number)")
        case ("pg_tblspc", 5): self.init(text: "\(parts[1])/\(parts[3])/\(number)")
        default: return nil
        }
    }

    package static func < (left: RelationFile, right: RelationFile) -> Bool {
        (left.database, left.tablespace, left.number) < (right.database, right.tablespace, right.number)
    }

    package var description: String { "\(tablespace)/\(database)/\(number)" }
}
