import Glibc

/// Operations on a directory with its content. They never follow links.
extension Files {
    /// Makes a new directory that only this account can use, with a short path: that of a socket has at most 107 bytes, so the
    /// data directory may be too deep.
    package static func temporaryDirectory(_ name: String) throws(PostgresError) -> String {
        var template = Array("/tmp/\(name).XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else { throw failure("create a directory in", "/tmp") }
        return String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    /// Removes a file, a link or a directory, if it exists.
    package static func removeTree(_ path: String) throws(PostgresError) {
        guard exists(path) else { return }
        try removeWithoutSync(path)
        try syncDirectory(parent(path))
    }

    private static func removeWithoutSync(_ path: String) throws(PostgresError) {
        let isDirectory = facts(path, followingLinks: false)?.isDirectory == true
        if isDirectory { for name in try list(path) ?? [] { try removeWithoutSync(path + "/" + name) } }
        guard (isDirectory ? rmdir(path) : unlink(path)) == 0 || errno == ENOENT else { throw failure("remove", path) }
    }

    /// Copies a directory durably. Each file is read into memory, so this suits WAL but not tables.
    static func copyTree(_ source: String, to destination: String) throws(PostgresError) {
        guard let facts = facts(source, followingLinks: false) else { return }
        if facts.isDirectory {
            try makeDirectory(destination, mode: facts.mode)
            try syncDirectory(parent(destination))
            for name in try list(source) ?? [] { try copyTree(source + "/" + name, to: destination + "/" + name) }
        } else if facts.isFile, let bytes = try read(source, limit: .max) {
            try replace(destination, with: bytes, mode: facts.mode)
        }
    }
}
