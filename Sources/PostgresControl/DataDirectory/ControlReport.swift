import ClusterModel
import Glibc
import PluginInterfaces
import Synchronization
import SystemServices

/// What PostgreSQL's own `pg_controldata` says about a control file whose format this release does not know.
///
/// All of this blocks, like everything that reads the control file: see ``Blocking``.
enum ControlReport {
    private struct Answer {
        var path: String
        /// The file that it is about.
        var bytes: [UInt8]
        var content: ControlFile.Content
    }

    /// The configured program; nil: the one that fits the data.
    static let configured = Mutex<String?>(nil)
    /// A server that starts or stops is asked many times, and the file rarely changes.
    private static let last = Mutex<Answer?>(nil)
    /// Usually it takes some milliseconds.
    private static let patience: Duration = .seconds(10)

    /// - Parameter bytes: the file as it was just read.
    static func read(_ dataDirectory: String, _ bytes: [UInt8]) throws(PostgresError) -> ControlFile.Content {
        if let last = last.withLock({ $0 }), last.path == dataDirectory, last.bytes == bytes { return last.content }
        let path = dataDirectory + "/global/pg_control"
        let lines = try output(of: program(for: dataDirectory), ["-D", dataDirectory]).split(separator: "\n").map(
            String.init)
        // It says so and goes on. The server may just have written the file, or the program is of another version.
        if let warning = lines.first(where: { $0.contains("CRC") }) { throw PostgresError(.malformed, warning) }
        guard let content = ControlFile.parseReport(lines) else {
            let beginning = lines.prefix(3).joined(separator: "; ")
            throw PostgresError(.malformed, "the output of pg_controldata is incomplete: \(beginning)")
        }
        // It may be about a newer file than the one that was read.
        if try Files.read(path, limit: ControlFile.longest) == bytes {
            guard ControlFile.begins(bytes, with: content.data) else {
                throw PostgresError(.refused, "the guard cannot read it: install a newer release of Matriarch")
            }
            last.withLock { $0 = Answer(path: dataDirectory, bytes: bytes, content: content) }
        }
        return content
    }

    private static func program(for dataDirectory: String) throws(PostgresError) -> String {
        if let configured = configured.withLock({ $0 }) { return configured }
        let version = try Files.readText(dataDirectory + "/PG_VERSION").flatMap { Int($0.trimmed) } ?? 0
        let places = ["/usr/lib/postgresql/\(version)/bin", "/usr/pgsql-\(version)/bin"]
        return places.map { $0 + "/pg_controldata" }.first { access($0, X_OK) == 0 } ?? "pg_controldata"
    }

    static func output(
        of program: String, _ arguments: [String], within time: Duration = patience
    ) throws(PostgresError) -> String {
        do {
            return try ProgramOutput.read(program, arguments, withErrors: true, within: time)
        } catch {
            throw PostgresError(.program, error.description)
        }
    }
}
