import Glibc
import SystemServices

/// The lock files with which PostgreSQL refuses to start, although no server holds them.
///
/// PostgreSQL replaces the file of a process that has exited. It does not if a power cut has left the file empty, or if another
/// program has got the process ID since.
package enum LockFiles {
    /// Where PostgreSQL's packages put the socket by default.
    private static let usualSocketDirectories = ["/var/run/postgresql", "/tmp"]

    /// The files that are in the way. A server that is just starting looks the same for a moment. Blocks.
    package static func stale(_ layout: PostgresLayout) -> [String] {
        var found: [String] = []
        let own = layout.dataDirectory + "/postmaster.pid"
        // With a process ID, the file also names shared memory that PostgreSQL has to check.
        if Files.exists(own), owner(of: own) == .nobody, ServerProcesses.find(in: layout.dataDirectory).isEmpty {
            found.append(own)
        }
        let directories = ConfiguredValues(layout).list("unix_socket_directories") ?? usualSocketDirectories
        for directory in directories where !directory.hasPrefix("@") {
            let socket = SiteConfiguration.path(directory, in: layout.dataDirectory) + "/.s.PGSQL.\(layout.port)"
            let isOurs = Files.facts(socket + ".lock", followingLinks: false)?.owner == geteuid()
            if isOurs, owner(of: socket + ".lock") != .possibleServer, isUnused(socket) {
                found.append(socket + ".lock")
            }
        }
        return found
    }

    private enum Owner {
        case nobody, otherProgram
        /// Also if the process has exited, or if that is not known.
        case possibleServer
    }

    private static func owner(of file: String) -> Owner {
        guard let text = try? Files.readText(file) else { return .possibleServer }
        // A server in single-user mode writes a negative number.
        guard let process = Int32(text.drop { $0 == "-" }.prefix(while: \.isNumber)), process > 0 else {
            return .nobody
        }
        return ServerProcesses.isPostgres(process) == false ? .otherProgram : .possibleServer
    }

    /// Whether it is certain that no process listens on a socket.
    private static func isUnused(_ path: String) -> Bool {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        guard path.utf8.count < MemoryLayout.size(ofValue: address.sun_path) else { return false }
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path.utf8) }
        let kind = SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue
        let descriptor = socket(AF_UNIX, Int32(kind), 0)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        let status = withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_un>.size))
            }
        }
        return status != 0 && (errno == ECONNREFUSED || errno == ENOENT)
    }
}
