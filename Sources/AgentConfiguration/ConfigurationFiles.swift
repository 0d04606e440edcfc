import ConfigurationTree
import Glibc
import SystemServices

/// Reads configuration files from disk. Blocks.
enum ConfigurationFiles {
    /// The result of reading a path.
    enum Outcome {
        case tree(ConfigurationNode)
        case missing
        case unreadable([ConfigurationComplaint])
    }

    /// Reads a file, or merges the `*.yml` and `*.yaml` files of a directory in the order of their names.
    static func read(_ path: String, warnings: inout [ConfigurationComplaint]) -> Outcome {
        var status = stat()
        guard stat(path, &status) == 0 else {
            if errno == ENOENT || errno == ENOTDIR { return .missing }
            return .unreadable([complaint(path, "cannot be read: \(lastError())")])
        }
        guard status.st_mode & S_IFMT == S_IFDIR else { return readFile(path, warnings: &warnings) }
        let names: [String]
        switch list(path) {
        case .success(let found): names = found
        case .failure(let complaint): return .unreadable([complaint])
        }
        guard !names.isEmpty else {
            return .unreadable([complaint(path, "is a directory without *.yml or *.yaml files")])
        }
        var tree: ConfigurationNode?
        var complaints: [ConfigurationComplaint] = []
        for name in names {
            let file = path.hasSuffix("/") ? path + name : path + "/" + name
            switch readFile(file, warnings: &warnings) {
            case .tree(let node) where node.isMap:
                tree = tree.map { $0.merging(node) } ?? node
            case .tree(let node) where node.isNull:
                continue
            case .tree(let node):
                complaints.append(
                    ConfigurationComplaint(
                        at: node.mark, path: "", "expected a mapping (name: value), found \(node.kind)"))
            case .missing:
                complaints.append(complaint(file, "was removed while the directory was read"))
            case .unreadable(let found):
                complaints += found
            }
        }
        guard complaints.isEmpty else { return .unreadable(complaints) }
        return .tree(tree ?? ConfigurationNode(.null, at: SourceMark(source: path)))
    }

    private static func readFile(_ path: String, warnings: inout [ConfigurationComplaint]) -> Outcome {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else {
            return errno == ENOENT ? .missing : .unreadable([complaint(path, "cannot be read: \(lastError())")])
        }
        defer { close(descriptor) }
        var bytes: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 65536)
        while bytes.count <= YAMLParser.maximumSize {
            let count = Glibc.read(descriptor, &buffer, buffer.count)
            if count == 0 { break }
            if count < 0 {
                if errno == EINTR { continue }
                return .unreadable([complaint(path, "cannot be read: \(lastError())")])
            }
            bytes.append(contentsOf: buffer[..<count])
        }
        do {
            return .tree(try YAMLParser.parse(bytes: bytes, source: path, warnings: &warnings))
        } catch {
            return .unreadable(error.complaints)
        }
    }

    private static func list(_ path: String) -> Result<[String], ConfigurationComplaint> {
        guard let all = SystemFiles.names(in: path) else {
            return .failure(complaint(path, "cannot be listed: \(lastError())"))
        }
        let names = all.filter { !$0.hasPrefix(".") && ($0.hasSuffix(".yml") || $0.hasSuffix(".yaml")) }
        return .success(names.sorted { Array($0.utf8).lexicographicallyPrecedes(Array($1.utf8)) })
    }

    private static func complaint(_ path: String, _ message: String) -> ConfigurationComplaint {
        ConfigurationComplaint(at: SourceMark(source: path), path: "", message)
    }

    private static func lastError() -> String { String(cString: strerror(errno)) }
}
