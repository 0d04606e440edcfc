/// The site's own configuration: the file that the agent's `postgresql.conf` includes, and everything that this includes.
struct SiteConfiguration {
    /// A file or directory without which PostgreSQL does not start.
    struct Include: Hashable {
        var path: String
        var isDirectory: Bool
    }

    /// The last value of each parameter, by its name in lower case.
    private(set) var values: [String: String] = [:]
    /// The required includes, whether or not they exist.
    private(set) var includes: [Include] = []
    /// The content of each file that could be read, by its path.
    private(set) var files: [String: [UInt8]] = [:]

    /// As in PostgreSQL.
    static let deepestNesting = 10
    private static let mostFiles = 1000

    /// Reads the files. Blocks. It skips what it cannot read or parse, because PostgreSQL reports that itself.
    init(_ layout: PostgresLayout) {
        let first = Self.path(layout.customConf ?? layout.baseConfigFile, in: layout.configDirectory)
        if layout.customConf != nil { includes.append(Include(path: first, isDirectory: false)) }
        read(first, depth: 1)
    }

    private mutating func read(_ file: String, depth: Int) {
        guard depth <= Self.deepestNesting, files.count < Self.mostFiles, files[file] == nil,
            let bytes = try? Files.read(file)
        else { return }
        files[file] = bytes
        for line in String(decoding: bytes, as: UTF8.self).split(whereSeparator: \.isNewline) {
            guard let setting = Self.setting(in: line) else { continue }
            guard ["include", "include_if_exists", "include_dir"].contains(setting.name) else {
                values[setting.name] = setting.value
                continue
            }
            let path = Self.path(setting.value, in: Files.parent(file))
            let isDirectory = setting.name == "include_dir"
            if setting.name != "include_if_exists" { includes.append(Include(path: path, isDirectory: isDirectory)) }
            for included in isDirectory ? Self.configurationFiles(in: path) : [path] {
                read(included, depth: depth + 1)
            }
        }
    }

    private static func configurationFiles(in directory: String) -> [String] {
        ((try? Files.list(directory)) ?? []).filter { $0.hasSuffix(".conf") && !$0.hasPrefix(".") }
            .map { directory + "/" + $0 }
    }

    /// What `ALTER SYSTEM` has set, by the names in lower case. Blocks.
    static func altered(dataDirectory: String) -> [String: String] {
        let text = (try? Files.readText(dataDirectory + "/postgresql.auto.conf")) ?? ""
        let settings = text.split(whereSeparator: \.isNewline).compactMap(setting)
        return Dictionary(settings.map { ($0.name, $0.value) }) { _, last in last }
    }

    /// Parses `name = value`, where the equals sign and the quotes are optional. The name is returned in lower case.
    static func setting(in line: Substring) -> ServerSetting? {
        let line = line.trimmed
        let name = line.prefix { $0 == "_" || $0 == "." || $0.isLetter || $0.isNumber }
        guard !name.isEmpty else { return nil }
        var rest = line.dropFirst(name.count).drop { $0 == "=" || $0.isWhitespace }
        guard rest.first == "'" else {
            return ServerSetting(name.lowercased(), String(rest.prefix { !$0.isWhitespace && $0 != "#" }))
        }
        rest.removeFirst()
        var value = ""
        while let character = rest.popFirst() {
            if character == "'", rest.first != "'" { return ServerSetting(name.lowercased(), value) }
            let isEscape = character == "'" || character == "\\"
            value.append(isEscape ? rest.popFirst() ?? character : character)
        }
        return nil
    }

    /// The path for a name that may be relative to a directory, without `.`, `..` and needless slashes.
    static func path(_ name: String, in directory: String) -> String {
        var parts: [Substring] = []
        for part in (name.hasPrefix("/") ? name : directory + "/" + name).split(separator: "/") where part != "." {
            if part == ".." { _ = parts.popLast() } else { parts.append(part) }
        }
        return "/" + parts.joined(separator: "/")
    }
}

extension PostgresLayout {
    /// The value that the files of restored data give a setting. Blocks.
    package func restoredSetting(_ name: String) -> String? {
        SiteConfiguration.altered(dataDirectory: dataDirectory)[name] ?? SiteConfiguration(self).values[name]
    }
}
