import ClusterModel
import Glibc

/// PostgreSQL's log since a start.
enum LogTail {
    static func size(_ path: String) -> Int {
        var facts = stat()
        return stat(path, &facts) == 0 ? Int(facts.st_size) : 0
    }

    /// The last lines that tell of errors, with a leading colon; empty if there are none.
    static func errors(in lines: [Substring]) -> String {
        let errors = lines.filter(isError).map(message)
        return errors.isEmpty ? "" : ": " + errors.suffix(5).joined(separator: " | ")
    }

    /// The last error of a WAL receiver, unless one has begun to stream since. Only English messages are recognized.
    static func receiverError(in lines: [Substring]) -> String? {
        let errors = [
            "could not receive data from WAL stream", "could not start WAL streaming",
            "could not connect to the primary",
            "could not receive timeline history", "highest timeline", "system identifier differs",
        ]
        let recent = lines.reversed().prefix { !$0.contains("started streaming WAL") }
        return recent.first { line in line.contains("FATAL:") && errors.contains { line.contains($0) } }
            .map { String(message($0).prefix(300)).printable }
    }

    /// The lines after an offset, at most the last 64 kB.
    static func lines(_ path: String, from offset: Int) -> [Substring] {
        text(path, from: offset).split(separator: "\n")
    }

    static func text(_ path: String, from offset: Int) -> String {
        guard let file = fopen(path, "re") else { return "" }
        defer { fclose(file) }
        let end = size(path)
        // Truncated since then: everything in it is newer.
        fseek(file, max(offset > end ? 0 : offset, end - 65_536), SEEK_SET)
        var buffer = [UInt8](repeating: 0, count: 65_536)
        let count = fread(&buffer, 1, buffer.count, file)
        return String(decoding: buffer[0..<count], as: UTF8.self)
    }

    /// The line without what `log_line_prefix` puts in front.
    private static func message(_ line: Substring) -> Substring {
        let starts = ["LOG:", "FATAL:", "PANIC:", "ERROR:", "HINT:"].compactMap { line.firstRange(of: $0)?.lowerBound }
        return starts.min().map { line[$0...] } ?? line
    }

    /// PostgreSQL reports each mistake in its configuration files as LOG; only the end of the start is FATAL.
    static func isError(_ line: some StringProtocol) -> Bool {
        if line.contains("Future log output") { return false }
        if ["FATAL:", "PANIC:", "ERROR:", "HINT:"].contains(where: { line.contains($0) }) { return true }
        return line.contains("LOG:") && !line.contains("skipping missing")
            && [" parameter \"", "configuration file \"", "syntax error", "could not ", "invalid "].contains {
                line.contains($0)
            }
    }
}
