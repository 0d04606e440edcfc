import Glibc
import LeaseGuard
import LocalCluster
import PostgresControl
import SystemServices

/// The directory of a demo, which no other demo uses meanwhile, and its ports.
final class DemoPlace: Sendable {
    let directory: String
    let store: DemoStore
    let base: Int
    /// Open and locked while the demo runs.
    private let lock: Int32

    static let members = ["pg1", "pg2", "pg3"]

    func postgresPort(_ number: Int) -> Int { base + number }
    func restPort(_ number: Int) -> Int { base + 10 + number }
    var storePort: Int { base + 20 }

    private var kept: String { "\(directory)/.kept" }

    /// Makes the directory, or uses the one that an earlier demo kept. Blocks.
    init(directory path: String, store: DemoStore, base: Int, reusesData: Bool) throws {
        self.store = store
        self.base = base
        var facts = stat()
        if mkdir(path, 0o755) != 0 {
            let code = errno
            guard code == EEXIST, lstat(path, &facts) == 0 else {
                throw CommandFailure(
                    "cannot create \(path): \(String(cString: strerror(code))); choose another directory with --dir")
            }
            // In /tmp anybody may have made it.
            guard facts.st_mode & S_IFMT == S_IFDIR, facts.st_uid == geteuid() else {
                throw CommandFailure("\(path) is not a directory of yours; choose another with --dir")
            }
        }
        guard let real = realpath(path, nil) else { throw CommandFailure("cannot open \(path)") }
        directory = String(cString: real)
        free(real)
        guard directory.utf8.count <= 80, directory.allSatisfy({ $0.isLetter || $0.isNumber || "/._-+@".contains($0) })
        else {
            throw CommandFailure(
                "\(directory): longer than 80 bytes (a Unix socket's path is short) or with unusual characters; "
                    + "choose another directory with --dir")
        }
        let marker = "\(directory)/.matriarch-quickstart"
        if access(marker, F_OK) != 0, try !Self.isEmpty(directory) {
            throw CommandFailure("\(directory) already exists, but not from a demo; choose another with --dir")
        }
        lock = open(marker, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0o644)
        guard lock >= 0 else { throw CommandFailure("cannot write \(marker): \(String(cString: strerror(errno)))") }
        guard flock(lock, LOCK_EX | LOCK_NB) == 0 else {
            throw CommandFailure(
                "a demo already runs in \(directory); end it with Ctrl-C in its terminal, or choose another directory and "
                    + "ports with --dir and --port-base")
        }
        // Of a demo that was killed.
        endProcesses()
        let others = otherServers()
        guard others.isEmpty else {
            throw CommandFailure(
                "other servers run in \(directory): \(others.map(describeProcess).joined(separator: "; ")); stop them first"
            )
        }
        try requireFreePorts()
        try clear(reusesData: reusesData)
        try writeFile(marker, "\(store.rawValue) \(base)\n")
        try makeDirectory(directory, mode: 0o755, account: nil)
    }

    deinit {
        if lock >= 0 { close(lock) }
    }

    /// Removes what an earlier demo left, unless it was kept for this one.
    private func clear(reusesData: Bool) throws {
        let marker = readText("\(directory)/.matriarch-quickstart") ?? ""
        if access(kept, F_OK) == 0 {
            guard reusesData, marker == "\(store.rawValue) \(base)\n" else {
                throw CommandFailure(
                    "\(directory) contains a cluster that was kept (--keep) and has another store or other ports, or that "
                        + "--check cannot use; choose another directory with --dir, or remove that one")
            }
        } else {
            removeContents()
        }
    }

    private static func isEmpty(_ directory: String) throws -> Bool {
        guard let names = SystemFiles.names(in: directory) else {
            throw CommandFailure("cannot read \(directory): \(String(cString: strerror(errno)))")
        }
        return names.isEmpty
    }

    private func requireFreePorts() throws {
        let wanted =
            (1...Self.members.count).flatMap { [postgresPort($0), restPort($0)] }
            + (0..<store.portCount).map { storePort + $0 }
        let taken = wanted.sorted().filter { !LocalPorts.isFree($0) }.map(String.init)
        if !taken.isEmpty {
            throw CommandFailure("ports in use: \(taken.joined(separator: ", ")); choose others with --port-base")
        }
    }

    /// Puts `bin/matriarch` there, a link to this program.
    func linkProgram() throws {
        let bin = "\(directory)/bin"
        removeTree(bin)
        try makeDirectory(bin, mode: 0o755, account: nil)
        guard symlink(GuardClient.ownExecutable, "\(bin)/matriarch") == 0 else {
            throw CommandFailure("cannot write into \(bin): \(String(cString: strerror(errno)))")
        }
    }

    // MARK: The end

    /// The processes of the members and of the store's server.
    func processes() -> [pid_t] {
        (Self.members + ["store"]).flatMap { localProcesses(in: "\(directory)/\($0)") }.filter(Self.isServer)
    }

    /// Servers that somebody else started in the directory, such as a cluster from a backup.
    func otherServers() -> [pid_t] {
        let own = processes()
        return localProcesses(in: directory).filter { Self.isServer($0) && !own.contains($0) }
    }

    /// Not a user's shell or pager.
    private static func isServer(_ pid: pid_t) -> Bool {
        let name = readText("/proc/\(pid)/comm") ?? ""
        return ["matriarch", "postgres", "java", "etcd", "consul"].contains(where: name.hasPrefix)
    }

    /// Kills what is left of the cluster; returns how many processes there were.
    @discardableResult
    func endProcesses() -> Int {
        var found: Set<pid_t> = []
        let _: Void? = try? waitUntil("nothing is left", within: 10) {
            let left = processes()
            for pid in left { kill(pid, SIGKILL) }
            found.formUnion(left)
            return left.isEmpty
        }
        return found.count
    }

    /// What follows may use this data again.
    func markKept() throws { try writeFile(kept, "") }

    /// The cluster runs on the kept data, which then goes with it unless it is kept again.
    func takeKept() { unlink(kept) }

    /// Removes all files, and the directory itself.
    func remove() {
        removeContents()
        unlink("\(directory)/.matriarch-quickstart")
        rmdir(directory)
    }

    private func removeContents() {
        for name in (try? Files.list(directory)) ?? [] where name != ".matriarch-quickstart" {
            if unlink("\(directory)/\(name)") != 0 { removeTree("\(directory)/\(name)") }
        }
    }
}
