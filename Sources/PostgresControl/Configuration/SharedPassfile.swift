import ClusterModel
import Glibc
import PluginInterfaces

/// A password file that several agents write, such as those of two clusters under one account. Each replaces its own lines
/// only.
///
/// libpq takes the password of the first line that fits. So each agent has two blocks: lines for its own servers, which come
/// before all lines that fit any server, and such lines at the end, for whatever else logs in with the file.
struct SharedPassfile {
    var path: String
    /// Marks the agent's blocks: its state directory, which no other agent can use.
    var owner: String

    /// Far more than all servers of a host's clusters need.
    private static let limit = 1 << 20
    /// How long another agent may take to write the file.
    private static let patience: Duration = .seconds(3)

    /// The file behind a link, if both are this user's. Any other link is replaced.
    static func target(of path: String) -> String {
        guard let link = Files.facts(path, followingLinks: false), link.isLink, link.owner == geteuid(),
            Files.facts(path)?.owner == geteuid()
        else { return path }
        return Files.resolved(path)
    }

    /// Brings the agent's lines up to date. Returns whether the file has changed. Blocks.
    func update(ownServers: String, anyServer: String) throws(PostgresError) -> Bool {
        let lock = try lock()
        defer { close(lock) }
        let old = try Files.read(path, limit: Self.limit + 1) ?? []
        guard old.count <= Self.limit else { throw PostgresError(.file, "\(path) is too large for a password file") }
        let new = merged(old, ownServers: Array(ownServers.utf8), anyServer: Array(anyServer.utf8))
        return try Files.replaceIfChanged(path, with: new, mode: 0o600)
    }

    /// Checks whether the file can be changed, and makes it if there is none.
    func prepare() throws(PostgresError) {
        if let facts = Files.facts(path), facts.owner != geteuid() { try Files.replace(path, with: [], mode: 0o600) }
        let directory = Files.parent(path)
        guard Files.isWritable(directory) else {
            throw PostgresError(.file, "cannot replace \(path), because \(directory) is not writable")
        }
        close(try lock())
    }

    // MARK: - The text

    private static let begin = "# BEGIN Matriarch"
    private static let end = Array("# END Matriarch\n".utf8)
    private static let anyHost = Array("*:".utf8)

    /// The content with the agent's blocks as they have to be. It stays as it is if they are.
    func merged(_ old: [UInt8], ownServers: [UInt8], anyServer: [UInt8]) -> [UInt8] {
        let begin = Array("\(Self.begin) \(owner.printable)\n".utf8)
        let general = Set(Self.lines(anyServer))
        var own: [[UInt8]] = []
        var others: [UInt8] = []
        var isOwn = false
        var isInBlock = false
        var isBehindGeneral = false
        for line in Self.lines(old) {
            if line == begin {
                own.append([])
                isOwn = true
                isInBlock = true
                continue
            }
            if isOwn, line.first != UInt8(ascii: "#") {
                own[own.count - 1] += line
                continue
            }
            let isEnd = isOwn && line == Self.end
            isOwn = false
            if isEnd {
                isInBlock = false
                continue
            }
            if line.first == UInt8(ascii: "#") { isInBlock = line.starts(with: Self.begin.utf8) }
            // Earlier releases wrote the same lines without a mark.
            if !isInBlock, general.contains(line) { continue }
            if own.isEmpty, line.starts(with: Self.anyHost) { isBehindGeneral = true }
            others += line
        }
        let wanted = [ownServers, anyServer].filter { !$0.isEmpty }
        if own == wanted, !isBehindGeneral || wanted.isEmpty { return old }
        func block(_ lines: [UInt8]) -> [UInt8] { lines.isEmpty ? [] : begin + lines + Self.end }
        return block(ownServers) + others + block(anyServer)
    }

    /// The lines with their ends, which the last one may lack.
    private static func lines(_ text: [UInt8]) -> [[UInt8]] {
        text.split(separator: 10, omittingEmptySubsequences: false).dropLast(text.last == 10 || text.isEmpty ? 1 : 0)
            .map { Array($0) + [10] }
    }

    // MARK: - The lock

    /// Locks the file. The lock ends with the descriptor.
    private func lock() throws(PostgresError) -> Int32 {
        let until = SystemClock.now() + Self.patience
        while true {
            let descriptor = open(path, O_RDONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0o600)
            guard descriptor >= 0 else {
                guard errno == ELOOP else { throw Files.failure("open", path) }
                // A link is replaced, not followed.
                try Files.replace(path, with: [], mode: 0o600)
                continue
            }
            let isLocked = flock(descriptor, LOCK_EX | LOCK_NB) == 0
            // Without a lock, two writers at once may lose lines. Their agents find that out and write them again.
            let isHopeless = !isLocked && errno != EWOULDBLOCK || SystemClock.now() >= until
            if isLocked && isInPlace(descriptor) || isHopeless { return descriptor }
            close(descriptor)
            usleep(5_000)
        }
    }

    /// Whether the path still leads to this file: who had the lock before may have replaced it.
    private func isInPlace(_ descriptor: Int32) -> Bool {
        var facts = stat()
        guard fstat(descriptor, &facts) == 0, let now = Files.facts(path, followingLinks: false) else { return false }
        return now.inode == UInt64(facts.st_ino) && now.device == UInt64(facts.st_dev)
    }
}
