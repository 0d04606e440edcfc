import ChildProcesses
import ConfigurationTree
import Glibc
import SystemServices
import Testing

/// Secrets from real files and commands.
@Suite struct SecretReaderTests {
    private func read(
        _ source: SecretSource, by reader: SecretReader = SecretReader(timeout: .seconds(120)),
        olderThan age: Duration = SecretReader.commandInterval
    ) async throws -> SecretReading {
        try #require(await blocking { reader.read([source], commandsOlderThan: age)[source] })
    }

    @Test(arguments: ["p w:ü", "p w:ü\n", "p w:ü\r\n", "p w:ü\r", "p w:ü\n\n\n", "\u{FEFF}p w:ü\r\n"])
    func `line breaks at the end and a byte-order mark are not part of the secret`(text: String) async throws {
        let scratch = try Scratch()
        defer { withExtendedLifetime(scratch) {} }
        let path = try scratch.write("secret", text)
        for source in [SecretSource.file(path), .command("cat \(path)")] {
            #expect(try await read(source) == SecretReading(value: Secret("p w:ü")))
        }
    }

    @Test(arguments: [
        ("", "nothing"), ("\\n", "nothing"), ("MARK\\nMARK\\n", "more than one line"),
        ("\\nMARK", "more than one line"),
        ("MARK \\n", "white space"), ("\\tMARK", "white space"), ("MARK\\374", "not text"), ("MARK\\000", "not text"),
        ("MARK%20000s.", "more than 16 kB"),
    ])
    func `what is not one line of text is rejected, and not quoted`(format: String, reason: String) async throws {
        let scratch = try Scratch()
        defer { withExtendedLifetime(scratch) {} }
        let path = "\(scratch.path)/secret"
        for source in [SecretSource.command("printf '\(format)' | tee \(path)"), .file(path)] {
            let reading = try await read(source)
            #expect(reading.value == nil)
            #expect(reading.failure?.contains(reason) == true, "\(reading.failure ?? "")")
            #expect(reading.failure?.contains("MARK") == false)
        }
    }

    @Test func `a missing file, a pipe and a device are rejected without waiting`() async throws {
        let scratch = try Scratch()
        defer { withExtendedLifetime(scratch) {} }
        try #require(mkfifo("\(scratch.path)/pipe", 0o600) == 0)
        for path in ["\(scratch.path)/pipe", scratch.path, "/dev/zero"] {
            #expect(try await read(.file(path)).failure?.contains("\(path) is not a regular file") == true)
        }
        #expect(try await read(.file("\(scratch.path)/none")).failure?.contains("No such file") == true)
        #expect(
            try await read(.credential("no-such-credential", unit: "matriarch.service")).failure?.contains(
                "LoadCredential") == true)
    }

    @Test func `neither a failed command nor its output is shown`() async throws {
        let reading = try await read(.command("echo MARK; echo MARK >&2; exit 3"))
        #expect(reading.value == nil)
        #expect(reading.failure?.hasPrefix("the command exited with status 3; ") == true)
        #expect(reading.failure?.contains("MARK") == false)
    }

    @Test func `a command that hangs times out`() async throws {
        let reading = try await read(.command("echo MARK; sleep 600"), by: SecretReader(timeout: .seconds(1)))
        #expect(reading.value == nil)
        #expect(reading.failure?.contains("did not return the secret within 1 s") == true)
    }

    @Test func `a file is read each time, a command when asked, and the last value outlasts a failure`() async throws {
        let scratch = try Scratch()
        defer { withExtendedLifetime(scratch) {} }
        let path = try scratch.write("secret", "first")
        let (file, command) = (SecretSource.file(path), SecretSource.command("cat \(path)"))
        let reader = SecretReader(timeout: .seconds(120))
        #expect(try await read(file, by: reader).value == Secret("first"))
        #expect(try await read(command, by: reader).value == Secret("first"))
        try scratch.write("secret", "second")
        #expect(try await read(file, by: reader).value == Secret("second"))
        #expect(try await read(command, by: reader, olderThan: .seconds(3600)).value == Secret("first"))
        #expect(try await read(command, by: reader, olderThan: .zero).value == Secret("second"))
        unlink(path)
        for source in [file, command] {
            let reading = try await read(source, by: reader, olderThan: .zero)
            #expect(reading.value == Secret("second"))
            #expect(reading.failure != nil)
        }
        try scratch.write("secret", "third")
        #expect(try await read(file, by: reader) == SecretReading(value: Secret("third")))
    }
}
