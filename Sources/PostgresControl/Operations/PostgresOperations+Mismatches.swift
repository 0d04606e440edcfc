import ClusterModel
import SystemServices

/// What a host provides differently than the catalogs record.
package struct HostMismatches: Hashable, Sendable {
    /// The databases for each mismatch.
    package var databases: [String: [String]] = [:]
    /// The databases to which the agent is not admitted.
    package var closed: Set<String> = []

    package init() {}

    /// The databases in which an operator may have repaired something.
    package var faulty: Set<String> { closed.union(databases.values.joined()) }

    /// Each is a clause.
    package var texts: [String] {
        databases.sorted { $0.key < $1.key }.prefix(DatabaseFacts.mostMismatches).map { text, names in
            let others = names.count > 3 ? " and \(names.count - 3) more" : ""
            return "\(text.prefix(200)) (database \(names.prefix(3).joined(separator: ", "))\(others))".printable
        }
    }
}

/// What the databases need from a host. Replication copies the catalogs, but neither the C library nor the extensions' files.
extension PostgresOperations {
    /// Examines each database. An error in one is a mismatch, unless it is temporary or the agent is not admitted there.
    ///
    /// - Parameters:
    ///   - only: the databases to examine; nil: all.
    ///   - closed: the databases that have refused the login. They are left out, because a site may count such failures.
    ///   - time: the limit for each database.
    package func mismatches(
        only: Set<String>? = nil, except closed: Set<String> = [], within time: Duration
    ) async throws(PostgresError) -> HostMismatches {
        let until = SystemClock.now() + time
        // A session in a template would delay CREATE DATABASE. The limit -2 marks what an interrupted DROP DATABASE has left.
        let list = """
            SELECT datname, \(LibraryPath.columns) FROM pg_database
            WHERE datallowconn AND NOT datistemplate AND datconnlimit <> -2 ORDER BY datname
            """
        let rows = try await onConnection(until: until) { connection throws(PostgresError) in
            try await run(connection, list, until).rows
        }
        var result = HostMismatches()
        result.closed = closed
        var extensions: [[String]: [String]] = [:]
        for row in rows where row.count == 3 {
            guard let name = row[0], only?.contains(name) ?? true, !closed.contains(name) else { continue }
            var found: [String] = []
            do throws(PostgresError) {
                let libraries = LibraryPath(own: row[1] ?? "", path: row[2] ?? "")
                found = try await mismatches(in: name, libraries, &extensions, until: SystemClock.now() + time)
            } catch {
                guard error.kind == .notAuthorized, !error.isTemporary else { throw error }
                if error.isRefusedLogin {
                    result.closed.insert(name)
                } else if ["LC_COLLATE", "LC_CTYPE"].contains(where: { error.message.contains($0) }) {
                    // The names of the locale's categories are the same in every language.
                    found = ["the locale is not installed"]
                } else {
                    found = ["no session can begin: \(error.reason)"]
                }
            }
            for mismatch in found { result.databases[mismatch, default: []].append(name) }
        }
        return result
    }

    /// - Parameter extensions: the mismatches for each set of extensions so far. Finding them reads every package's control file.
    private func mismatches(
        in database: String, _ libraries: LibraryPath, _ extensions: inout [[String]: [String]], until: Instant
    ) async throws(PostgresError) -> [String] {
        try await onConnection(until: until, database: database) { connection throws(PostgresError) in
            var failures: [String] = []
            /// The values that a statement returns. If it fails, that is recorded, and the next one is tried.
            func values(_ statement: String, or failure: String) async throws(PostgresError) -> [String] {
                do throws(PostgresError) {
                    return try await run(connection, statement, until).rows.joined().compactMap(\.self)
                } catch  where error.kind == .statementFailed && !error.isTemporary {
                    failures.append("\(failure): \(error.reason)")
                    return []
                }
            }
            let unlisted = "the extensions cannot be listed"
            let used = try await values(Self.extensions, or: unlisted)
            var found = extensions[used] ?? []
            if extensions[used] == nil, failures.isEmpty {
                found = try await values(Self.otherExtensions, or: unlisted)
                if failures.isEmpty { extensions[used] = found }
            }
            // What a missing extension lacks need not be listed as well.
            if found.isEmpty {
                let names = try await values(Self.libraries, or: "the functions cannot be listed")
                found = await blocking { names.filter(libraries.lacks) }.map { "the library \($0) is not installed" }
            }
            // Only a comparison opens the locale.
            for name in try await values(Self.collations, or: "the collations cannot be listed") {
                _ = try await values("SELECT 'a' < 'b' COLLATE \(name)", or: "the locale of \(name) cannot be used")
            }
            let versions = Self.otherCollations(version: await connection.serverVersion)
            found += try await values(versions, or: "a locale cannot be used")
            return found + failures
        }
    }

    private static let extensions =
        "SELECT extname, extversion, current_setting('extension_control_path', true) FROM pg_extension ORDER BY 1"

    /// A newer package need not be able to install an older version, but it can update from there.
    private static let otherExtensions = """
        SELECT CASE WHEN a.name IS NULL THEN format('the extension %I is not installed', extname)
          ELSE format('the package of the extension %I has version %s, and lacks %s', extname, default_version, extversion) END
        FROM pg_extension LEFT JOIN pg_available_extensions a ON a.name = extname
        WHERE CASE WHEN a.name IS NULL THEN true WHEN extversion = default_version THEN false
          WHEN EXISTS (SELECT FROM pg_available_extension_versions v WHERE v.name = extname AND v.version = extversion) THEN false
          ELSE NOT EXISTS (SELECT FROM pg_extension_update_paths(extname) WHERE source = extversion) END
        """

    /// The libraries of the functions that did not come with initdb, and that of PL/pgSQL.
    private static let libraries = """
        SELECT DISTINCT probin FROM pg_proc WHERE (oid >= 16384 OR proname = 'plpgsql_call_handler')
          AND prolang = (SELECT oid FROM pg_language WHERE lanname = 'c') LIMIT 1000
        """

    private static let isInUse =
        "oid IN (SELECT refobjid FROM pg_depend WHERE refclassid = 'pg_collation'::regclass AND deptype <> 'p')"

    private static let collations = "SELECT oid::regcollation::text FROM pg_collation WHERE \(isInUse) LIMIT 1000"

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
