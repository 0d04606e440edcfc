import Glibc
import SystemServices

extension DeploymentCheck.Probes {
    /// Checks of the host that this runs on.
    package static let host = DeploymentCheck.Probes(
        bindingFailure: { HostProbes.bindingFailure($0) },
        majorVersion: { HostProbes.majorVersion($0) },
        isExecutable: { HostProbes.locate($0) != nil },
        isReadable: { access($0, R_OK) == 0 },
        dataDirectory: { HostProbes.dataDirectory($0) })
}

enum HostProbes {
    /// How long a program may take to print its version.
    static let patience: Duration = .seconds(5)

    static func bindingFailure(_ place: HostPort) -> String? {
        let host: String? = ["", "*"].contains(place.host) ? nil : place.host
        do throws(HostLookup.Failure) {
            return try HostLookup.withEntries(for: host, port: place.port, flags: AI_PASSIVE, bindingFailure(at:))
        } catch {
            return error.description
        }
    }

    private static func bindingFailure(at addresses: [addrinfo]) -> String? {
        var failure: String? = "no address"
        for address in addresses {
            let descriptor = socket(address.ai_family, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
            guard descriptor >= 0 else { continue }
            defer { close(descriptor) }
            var one: Int32 = 1
            setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &one, socklen_t(MemoryLayout<Int32>.size))
            if bind(descriptor, address.ai_addr, address.ai_addrlen) == 0, listen(descriptor, 1) == 0 {
                failure = nil
            } else if errno == EADDRINUSE {
                return lastError()
            } else if failure != nil {
                failure = lastError()
            }
        }
        return failure
    }

    /// The path itself, or the first executable with this name in `PATH`.
    static func locate(_ program: String) -> String? {
        if program.contains("/") { return access(program, X_OK) == 0 ? program : nil }
        guard let path = getenv("PATH").map({ String(cString: $0) }) else { return nil }
        return path.split(separator: ":").map { "\($0)/\(program)" }.first { access($0, X_OK) == 0 }
    }

    static func majorVersion(_ program: String) -> Result<Int, DeploymentCheck.ProbeFailure> {
        guard let path = locate(program) else { return .failure(.init("not found")) }
        let lines: [Substring]
        do {
            lines = try ProgramOutput.read(path, ["--version"], withErrors: false, within: patience).split(
                separator: "\n")
        } catch {
            return .failure(.init(error.description))
        }
        // postgres (PostgreSQL) 15.18 (Debian ...), 19devel
        guard let output = lines.first else {
            return .failure(.init("it printed nothing"))
        }
        guard let word = output.split(separator: " ").dropFirst().first(where: { $0.first?.isNumber == true }),
            let major = Int(word.prefix { $0.isNumber })
        else { return .failure(.init("it printed '\(output.prefix(60))'")) }
        return .success(major)
    }

    static func dataDirectory(_ path: String) -> DeploymentCheck.DataDirectory {
        guard let names = SystemFiles.names(in: path) else {
            return errno == ENOENT ? .missing : .unreadable(lastError())
        }
        if names.allSatisfy({ $0.hasPrefix(".") || $0 == "lost+found" }) { return .empty }
        guard access(path + "/global/pg_control", F_OK) == 0 else {
            // Without permission to enter the directory its content is unknown.
            return errno == EACCES ? .unreadable(lastError()) : .foreign
        }
        let descriptor = open(path + "/PG_VERSION", O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return errno == ENOENT ? .foreign : .unreadable(lastError()) }
        defer { close(descriptor) }
        var buffer = [UInt8](repeating: 0, count: 16)
        let count = read(descriptor, &buffer, buffer.count)
        guard count > 0,
            let major = Int(String(decoding: buffer[..<count].prefix { (48...57).contains($0) }, as: UTF8.self))
        else { return .foreign }
        return .cluster(majorVersion: major)
    }

    private static func lastError() -> String { String(cString: strerror(errno)) }
}
