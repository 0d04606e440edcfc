import HighAvailability
import Testing

@testable import AgentRuntime

struct ExitCauseTests {
    private static let start = "LOG:  starting PostgreSQL 15.14"
    private static let end = "LOG:  startup process (PID 7) exited with exit code 1"
    private static let torn =
        #"FATAL:  archive file "000000010000000000000003" has wrong size: 8192 instead of 16777216"#

    private func cause(_ lines: String...) -> ExitCause? {
        LogTail.lastWordsOfRecovery(in: lines.map { "10:05:00 UTC [7] \($0)"[...] }).flatMap(LogTail.exitCause)
    }

    @Test func `the command and the file are named`() {
        #expect(
            cause(Self.start, Self.torn, Self.end, "LOG:  database system is shut down")
                == .command(
                    .restore, file: "000000010000000000000003", why: "the file has wrong size: 8192 instead of 16777216"
                ))
        #expect(
            cause(
                Self.start, #"FATAL:  could not restore file "00000002.history" from archive: command not found"#,
                "FATAL:  the database system is starting up", Self.end)
                == .command(.restore, file: "00000002.history", why: "command not found"))
    }

    @Test func `the text of a command, which may have a password, is left out`() {
        #expect(
            cause(
                Self.start, #"FATAL:  recovery_end_command "tool --password "secret": x": command not found"#, Self.end)
                == .command(.end, file: nil, why: "command not found"))
    }

    @Test func `only the complaint about a timeline blames the data`() {
        let complaint = "FATAL:  according to history file, WAL location 0/3000000 belongs to timeline 2, but previous"
        #expect(cause(Self.start, complaint, Self.end) == .partOfTimeline)
        #expect(cause(Self.start, "LOG:  startup process (PID 7) was terminated by signal 9: Killed") == nil)
    }

    @Test func `the exit of an earlier server explains nothing`() {
        #expect(cause(Self.start, Self.torn, Self.end, Self.start, Self.end) == nil)
        #expect(cause(Self.torn, Self.end, Self.start, "LOG:  database system is ready to accept connections") == nil)
    }
}
