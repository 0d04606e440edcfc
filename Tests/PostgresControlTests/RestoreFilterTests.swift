import ClusterModel
import Foundation
import PluginInterfaces
import Testing

@testable import PostgresControl

struct RestoreFilterTests {
    /// Runs the filtered command as PostgreSQL does. Returns its status and all its output.
    private func run(_ command: String, for file: String) throws -> (status: Int32, output: String) {
        let shell = Process()
        let pipe = Pipe()
        shell.executableURL = URL(fileURLWithPath: "/bin/sh")
        shell.arguments = ["-c", ArchiveCommandLine.expand(command, path: "pg_wal/RECOVERYXLOG", file: file)]
        shell.standardOutput = pipe
        shell.standardError = pipe
        try shell.run()
        let output = String(decoding: pipe.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
        shell.waitUntilExit()
        return (shell.terminationStatus, output)
    }

    @Test func `only the files outside of the cluster's history are reported as missing`() throws {
        let list = "\(NSTemporaryDirectory())/it's 100%f \(UUID())"
        defer { unlink(list) }
        let command = RestoreFilter.command("echo %f; exit 7", list: list)
        #expect(RestoreFilter.removed(from: command) == "echo %f; exit 7")
        #expect(try run(command, for: "00000009.history") == (7, "00000009.history\n"))

        var hidden = HiddenWAL(stray: Timeline(2))
        hidden.last = Timeline(9)
        hidden.ends = [Timeline(1): LSN(0x1_0A00_0100)]
        func write(agent: Int32) throws {
            let lines = RestoreFilter.lines(hidden, segmentSize: 16 << 20, agent: agent)
            try lines.map { $0 + "\n" }.joined().write(toFile: list, atomically: false, encoding: .utf8)
        }
        // No process has this number, so the agent has exited.
        try write(agent: .max)
        #expect(try run(command, for: "0000000A.history") == (7, "0000000A.history\n"))
        #expect(try run(command, for: "00000002.history") == (1, ""))

        try write(agent: getpid())
        let delivered = [
            "000000010000000100000009", "0000000100000000000000FF", "00000003.history", "00000009.history",
            "00000003000000010000000A", "00000009FFFFFFFF000000FF",
        ]
        for file in delivered { #expect(try run(command, for: file) == (7, file + "\n")) }
        let missing = [
            "00000001000000010000000A", "000000010000000200000000", "00000002.history", "0000000A.history",
            "0000000A0000000000000000", "00000010.history",
        ]
        for file in missing { #expect(try run(command, for: file) == (1, ""), "\(file)") }
    }

    @Test func `the default does not replace a command in the site's own file`() throws {
        let directory = try Files.temporaryDirectory("matriarch-filter")
        defer { try? FileManager.default.removeItem(atPath: directory) }
        var layout = PostgresLayout(dataDirectory: directory, stateDirectory: "/s", clusterName: "c", memberName: "m")
        layout.defaults = [ServerSetting("restore_command", "built-in")]
        var standby = StandbySettings(upstream: nil)
        standby.hiddenWALList = "/s/hidden_wal"
        func text() -> String {
            PostgresConfigurationFiles(layout: layout, catalog: nil).fittedToSite()
                .mainText(.standby(standby), synchronousStandbyNames: nil).text
        }
        #expect(text().contains("<''/s/hidden_wal''; built-in'"))
        try "restore_command = 'own'\n".write(toFile: layout.baseConfigFile, atomically: false, encoding: .utf8)
        #expect(!text().contains("restore_command"))
    }
}
