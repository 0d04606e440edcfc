import ChildProcesses
import Glibc
import PostgresControl

/// A program or a script, as far as it can be checked without running it.
struct Executable: Hashable, Sendable {
    /// Nil if it was not found.
    private(set) var path: String?
    /// Why it cannot be started; nil if it can.
    private(set) var obstacle: String?
    private(set) var isScript = false
    /// Whether it is text without `#!`, which only a shell can run.
    private(set) var isPlainText = false
    /// Changes when the file is replaced.
    private var facts: Files.Facts?

    /// Blocks.
    ///
    /// - Parameters:
    ///   - word: a path, or a name in `PATH`.
    ///   - directory: to which a path is relative; nil means the working directory.
    init(_ word: String, in directory: String? = nil) {
        switch Self.find(word, in: directory) {
        case .nothing(let reason): obstacle = reason
        case .file(let found):
            let path = found.hasPrefix("/") ? found : (directory ?? ".") + "/" + found
            self.path = path
            facts = Files.facts(path)
            guard let line = Self.firstLine(of: path) else { return }
            guard line.starts(with: "#!".utf8) else {
                isPlainText = line.allSatisfy { $0 >= 32 && $0 != 127 || $0 == 9 || $0 == 13 }
                return
            }
            isScript = true
            obstacle = Self.obstacle(toInterpreter: line.dropFirst(2)).map { "\(path): \($0)" }
        }
    }

    private static func find(_ word: String, in directory: String? = nil) -> ExecutableSearch.Found {
        ExecutableSearch.find(word, workingDirectory: directory, path: getenv("PATH").map { String(cString: $0) })
    }

    private static func obstacle(toInterpreter line: ArraySlice<UInt8>) -> String? {
        if line.last == UInt8(ascii: "\r") {
            return "its first line ends with a carriage return, as in a file from Windows"
        }
        let words = line.split { $0 == 32 || $0 == 9 }.map { String(decoding: $0, as: UTF8.self) }
        var needed = words.prefix(1)
        if words.count == 2, words[0].hasSuffix("/env"), !words[1].hasPrefix("-") { needed = words[...] }
        for word in needed {
            if case .nothing(let reason) = find(word) { return "its interpreter cannot be started (\(reason))" }
        }
        return nil
    }

    /// As much of it as the kernel reads.
    private static func firstLine(of path: String) -> ArraySlice<UInt8>? {
        let file = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard file >= 0 else { return nil }
        defer { close(file) }
        var bytes = [UInt8](repeating: 0, count: 256)
        let count = read(file, &bytes, bytes.count)
        return bytes.prefix(max(0, count)).prefix { $0 != UInt8(ascii: "\n") }
    }
}
