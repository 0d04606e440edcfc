import HighAvailability

/// What PostgreSQL's log says about the exit of a standby.
extension LogTail {
    /// The lines of the last server up to the end of its startup process. Nil if the log does not end with that.
    static func lastWordsOfRecovery(in lines: [Substring]) -> ArraySlice<Substring>? {
        func isEnd(_ line: Substring) -> Bool { line.contains("LOG:") && line.contains("startup process (PID ") }
        guard let end = lines.lastIndex(where: isEnd),
            !lines[end...].contains(where: { $0.contains("ready to accept") })
        else { return nil }
        let start = lines[..<end].lastIndex { isEnd($0) || $0.contains("starting PostgreSQL") }
        return lines[(start.map { $0 + 1 } ?? 0)..<end]
    }

    /// The text of a command is never quoted, because it may have a password.
    static func exitCause(in lines: ArraySlice<Substring>) -> ExitCause? {
        for line in lines.reversed() where line.contains("FATAL:") {
            if let match = line.firstMatch(of: /archive file "([^"]{1,64})" (has wrong size: .{1,80})/) {
                return .command(.restore, file: String(match.1), why: "the file \(match.2)")
            }
            if let match = line.firstMatch(of: /could not restore file "([^"]{1,64})" from archive: (.{1,120})/) {
                return .command(.restore, file: String(match.1), why: String(match.2))
            }
            if let match = line.firstMatch(of: /recovery_end_command ".*": ([^"]{1,120})$/) {
                return .command(.end, file: nil, why: String(match.1))
            }
            if line.contains("according to history file, WAL location") { return .partOfTimeline }
        }
        return nil
    }
}
