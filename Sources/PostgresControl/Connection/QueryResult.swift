/// The rows that a statement returned, as texts.
package struct QueryResult: Hashable, Sendable {
    package var columns: [String] = []
    package var rows: [[String?]] = []
    /// PostgreSQL's number (OID) of each column's type; empty if unknown.
    package var types: [UInt32] = []

    /// The first column of the first row.
    package var value: String? { rows.first?.first ?? nil }

    /// A value of the first row, by the name of its column.
    package internal(set) subscript(column: String) -> String? {
        get {
            guard let index = columns.firstIndex(of: column), let row = rows.first, index < row.count else {
                return nil
            }
            return row[index]
        }
        set {
            guard let index = columns.firstIndex(of: column), let row = rows.first, index < row.count else { return }
            rows[0][index] = newValue
        }
    }
}
