import ClusterModel
import PluginInterfaces

/// The table, or other relation, to which a file belongs.
package struct RelationName: Hashable, Sendable {
    package var database: String
    /// With its schema.
    package var table: String
    /// Whether it is an index or a TOAST table, which belongs to another table.
    package var isPart = false
}

extension PostgresOperations {
    /// The names of relations by their files. Files that the running server does not have are left out.
    package func names(
        of files: some Collection<RelationFile> & Sendable, within time: Duration
    ) async throws(PostgresError) -> [RelationFile: RelationName] {
        let until = SystemClock.now() + time
        let databases = try await onConnection(until: until) { connection throws(PostgresError) in
            try await connection.simpleQuery(
                "SELECT oid, datname FROM pg_database WHERE datallowconn", within: until - SystemClock.now()
            ).rows
        }
        var names: [RelationFile: RelationName] = [:]
        for row in databases {
            guard row.count == 2, let oid = row[0].flatMap({ UInt32($0) }), let database = row[1] else { continue }
            let own = files.filter { $0.database == oid && $0.number != 0 }
            if own.isEmpty { continue }
            func list(_ part: (RelationFile) -> UInt32) -> String {
                "{" + own.map { String(part($0)) }.joined(separator: ",") + "}"
            }
            let parameters = [list(\.tablespace), list(\.number)]
            let found = try await onConnection(until: until, database: database) { connection throws(PostgresError) in
                try await connection.query(Self.namesOfFiles, parameters, within: until - SystemClock.now()).rows
            }
            for row in found {
                guard row.count == 4, let tablespace = row[0].flatMap({ UInt32($0) }),
                    let number = row[1].flatMap({ UInt32($0) }), let name = row[2]
                else { continue }
                names[RelationFile(tablespace: tablespace, database: oid, number: number)] = RelationName(
                    database: database, table: name, isPart: row[3] == "t")
            }
        }
        return names
    }

    private static let namesOfFiles = """
        SELECT file.space, file.number, format('%I.%I', n.nspname, c.relname), c.relkind IN ('t', 'i')
        FROM unnest($1::oid[], $2::oid[]) AS file (space, number)
          JOIN pg_class c ON c.oid = pg_filenode_relation(file.space, file.number)
          JOIN pg_namespace n ON n.oid = c.relnamespace
        """
}
