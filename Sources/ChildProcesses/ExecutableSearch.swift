import Glibc

/// Finds the executable of a command.
package enum ExecutableSearch {
    package enum Found: Equatable {
        case file(String)
        /// Nothing can be started, with the reason.
        case nothing(String)
    }

    /// A name with a slash is a path, relative to the working directory; any other name is looked up in PATH.
    package static func find(_ word: String, workingDirectory: String?, path: String?) -> Found {
        if word.isEmpty { return .nothing("the command is empty") }
        if word.utf8.contains(0) { return .nothing("the command's name contains a NUL character") }
        if word.contains("/") {
            if let why = obstacle(absolute(word, workingDirectory)) { return .nothing("\(word): \(why)") }
            return .file(word)
        }
        let path = path ?? "/usr/local/bin:/usr/bin:/bin"
        var refused: String?
        for directory in path.split(separator: ":", omittingEmptySubsequences: false) {
            // An empty element means the working directory, which would be unsafe.
            if directory.isEmpty { continue }
            let file = directory.hasSuffix("/") ? "\(directory)\(word)" : "\(directory)/\(word)"
            guard let why = obstacle(absolute(file, workingDirectory)) else { return .file(file) }
            if why != notThere { refused = refused ?? "\(file): \(why)" }
        }
        return .nothing(refused ?? "\(word): not found in PATH (\(path))")
    }

    private static let notThere = "no such file"

    /// Why the file cannot be executed; nil if it can.
    private static func obstacle(_ file: String) -> String? {
        var facts = stat()
        guard stat(file, &facts) == 0 else {
            return errno == ENOENT || errno == ENOTDIR ? notThere : String(cString: strerror(errno))
        }
        if facts.st_mode & S_IFMT == S_IFDIR { return "is a directory" }
        return access(file, X_OK) == 0 ? nil : "is not executable by this user"
    }

    private static func absolute(_ file: String, _ workingDirectory: String?) -> String {
        guard !file.hasPrefix("/"), let workingDirectory else { return file }
        return "\(workingDirectory)/\(file)"
    }
}
