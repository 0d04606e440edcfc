import ClusterModel
import SystemServices

/// What the databases need from a host. Replication copies the catalogs, but neither the C library nor the extensions' files.
extension PostgresOperations {
    /// What this host provides differently than the catalogs record, each as a clause. A database that the agent may not
    /// connect to is left out.
    package func mismatches(within time: Duration) async throws(PostgresError) -> [String] {
        let until = SystemClock.now() + time
        // A session in a template would delay CREATE DATABASE. The limit -2 marks what an interrupted DROP DATABASE has left.
        let list = """
            SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate AND datconnlimit <> -2 ORDER BY datname
            """
        let names = try await onConnection(until: until) { connection throws(PostgresError) in
            try await run(connection, list, until).rows.compactMap { $0.first ?? nil }
        }
        var databases: [String: [String]] = [:]
        for name in names {
            for mismatch in try await mismatches(in: name, until: until) {
                databases[mismatch, default: []].append(name)
            }
        }
        return databases.sorted { $0.key < $1.key }.prefix(DatabaseFacts.mostMismatches).map { mismatch, names in
            let others = names.count > 3 ? " and \(names.count - 3) more" : ""
            return "\(mismatch) (database \(names.prefix(3).joined(separator: ", "))\(others))".printable
        }
    }

    private func mismatches(in database: String, until: Instant) async throws(PostgresError) -> [String] {
        do throws(PostgresError) {
            return try await onConnection(until: until, database: database) { connection throws(PostgresError) in
                let version = await connection.serverVersion
                var found = try await run(connection, Self.missingExtensions, until).rows
                do throws(PostgresError) {
                    found += try await run(connection, Self.otherCollations(version: version), until).rows
                } catch  where error.kind == .statementFailed {
                    found.append(["a collation cannot be used"])
                }
                return found.compactMap { $0.first ?? nil }
            }
        } catch {
            // The names of the locale's categories are the same in every language.
            if ["LC_COLLATE", "LC_CTYPE"].contains(where: { error.message.contains($0) }) {
                return ["the locale is not installed"]
            }
            if error.kind == .notAuthorized { return [] }
            throw error
        }
    }

    private static let missingExtensions = """
        SELECT format('the extension %I is not installed', extname) FROM pg_extension
        WHERE extname NOT IN (SELECT name FROM pg_available_extensions)
        """

    /// The collations that are in use, and whose library has another version than when they were recorded.
    private static func otherCollations(version: Int) -> String {
        // Before PostgreSQL 15, only the entry that initdb has imported for the database's locale has its version.
        let ofDatabase =
            version >= 150_000
            ? """
            SELECT coalesce(to_jsonb(d)->>'daticulocale', to_jsonb(d)->>'datlocale', datcollate), datcollversion,
              pg_database_collation_actual_version(oid) FROM pg_database d WHERE datname = current_database()
            """
            : """
            SELECT datcollate::text, collversion, pg_collation_actual_version(c.oid) FROM pg_database, pg_collation c
            WHERE datname = current_database() AND collprovider = 'c'
              AND lower(replace(collcollate, '-', '')) = lower(replace(datcollate, '-', ''))
            """
        return """
            SELECT DISTINCT format('the collation %s has version %s instead of %s', name, actual, recorded)
            FROM (\(ofDatabase) UNION ALL
              SELECT collname::text, collversion, pg_collation_actual_version(oid) FROM pg_collation
              WHERE collversion IS NOT NULL AND oid IN (SELECT refobjid FROM pg_depend
                WHERE refclassid = 'pg_collation'::regclass AND deptype <> 'p')) AS used (name, recorded, actual)
            WHERE recorded <> actual
            """
    }
}
