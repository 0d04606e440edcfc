import Foundation
import PluginInterfaces
import TestServers
import Testing

@testable import PostgresControl

/// What the installed PostgreSQL says about parameters.
@Suite(.enabled(if: PostgresServer.isInstalled), .timeLimit(.minutes(5)))
struct ParameterCheckTests {
    /// As this user: `postgres -C` may be run by root, and the file is for the caller alone.
    @Sendable static func run(
        _ command: PluginCommand, _ onLine: (@Sendable (String) -> Void)?
    ) async -> CommandEnd {
        await withCheckedContinuation { waiter in
            DispatchQueue(label: "test.postgres").async {
                let process = Process()
                process.executableURL = URL(fileURLWithPath: command.executable)
                process.arguments = command.arguments
                process.environment = ProcessInfo.processInfo.environment.merging(command.environment) { $1 }
                let pipe = Pipe()
                process.standardOutput = pipe
                process.standardError = pipe
                do {
                    try process.run()
                } catch {
                    return waiter.resume(returning: .notStarted("\(error)"))
                }
                let data = pipe.fileHandleForReading.readDataToEndOfFile()
                process.waitUntilExit()
                for line in String(decoding: data, as: UTF8.self).split(separator: "\n") { onLine?(String(line)) }
                waiter.resume(returning: .exited(process.terminationStatus))
            }
        }
    }

    static let check = ParameterCheck(program: PostgresServer.programs + "/postgres", run: run)

    @Test func `the server is not asked about extensions' parameters, unless it may refuse the name`() async throws {
        let many = (1...4000).map { ServerSetting("my.p\($0)", "1") }
        let absent = ParameterCheck(program: "postgres") { _, _ in .notStarted("not installed") }
        #expect(try await absent.faults(in: many).isEmpty)
        #expect(try await Self.check.faults(in: many + [ServerSetting("my.p$", "1")]).map(\.name) == ["my.p$"])
    }

    @Test(arguments: [
        ("maintenance_work_mem", "64MB"), ("maintenance_work_mem", " 65536 "), ("checkpoint_timeout", "1.5h"),
        ("vacuum_cost_delay", "1500us"), ("unix_socket_permissions", "0700"), ("unix_socket_permissions", "0x1c0"),
        ("log_file_mode", "0640"), ("max_files_per_process", "1e3"), ("fsync", "tru"), ("wal_level", "logical"),
        ("log_destination", "csvlog,stderr"), ("max_wal_size", "1TB"), ("some_extension.secret", "x"),
        ("wal_consistency_checking", "all"), ("ignore_system_indexes", "off"), ("timezone", "Europe/Berlin"),
        ("log_min_messages", "panic"), ("lc_messages", "C"), ("search_path", "\"$user\", public"),
        // The agent's own.
        ("primary_conninfo", "host=x"), ("recovery_target_time", "nonsense"),
    ])
    func `what the server reads is accepted`(_ name: String, _ value: String) async throws {
        #expect(try await Self.check.faults(in: [ServerSetting(name, value)]).map(\.description) == [])
    }

    @Test(
        arguments: [
            (
                "maintenance_work_mem", "20XB", "'20XB' is not valid. Valid units for this parameter are \"B\", \"kB\"",
                nil
            ),
            ("checkpoint_timeout", "10", "'10' is out of range: 30 to 86400 are allowed, in units of s", "30"),
            ("shared_buffers", "1kB", "'1kB' is out of range: 16 to 1073741823 are allowed, in units of 8kB", "16"),
            ("port", "70000", "'70000' is out of range: 1 to 65535 are allowed", "65535"),
            ("wal_level", "most", "'most' is not valid. Available values: minimal, replica, logical", nil),
            ("fsync", "maybe", "'maybe' is neither on nor off", nil),
            ("unix_socket_permissions", "0888", "'0888' is not valid", nil),
            ("log_destination", "moon", "'moon' is not valid. Unrecognized key word: \"moon\"", nil),
            ("no_such_setting", "1", "this PostgreSQL does not have such a parameter", nil),
            ("a.b.c", "1", "this is not a valid parameter name", nil),
            ("include", "/etc/passwd", "this is not a valid parameter name", nil),
            ("x = 1\nfsync", "off", "this is not a valid parameter name", nil),
            ("server_version", "9", "it cannot be set", nil),
            // Its complaint does not name the parameter.
            ("bonjour", "on", "Bonjour is not supported by this build", nil),
        ] as [(String, String, String, String?)])
    func `what the server refuses is told with what is allowed`(
        _ name: String, _ value: String, _ reason: String, _ nearest: String?
    ) async throws {
        // Among others, and with settings that would hide the answer.
        let others = [
            ServerSetting("log_min_messages", "panic"), ServerSetting("log_destination", "syslog"),
            ServerSetting("work_mem", "5MB"), ServerSetting("archive_command", "cp '%p' \\x"),
        ]
        let faults = try await Self.check.faults(
            in: others + [ServerSetting(name, value)] + others, within: .seconds(60))
        #expect(faults.count == 1)
        #expect(faults.first?.name == name && faults.first?.value == value)
        #expect(faults.first?.reason.hasPrefix(reason) == true, "\(faults)")
        #expect(faults.first?.nearest == nearest)
    }

    @Test func `a program that is no PostgreSQL judges nothing`() async {
        await #expect(throws: PostgresError.self) {
            try await ParameterCheck(program: "/bin/false", run: Self.run).faults(in: [ServerSetting("fsync", "on")])
        }
    }

    @Test func `a value that is invalid only beside another stays refused at each start`() async {
        let judge = ParameterJudge(Self.check)
        let pair = [ServerSetting("log_parser_stats", "on"), ServerSetting("log_statement_stats", "on")]
        #expect(await Array(judge.judge(pair).judged.faults.keys) == [pair[1]])
        #expect(await Array(judge.judge(pair, again: true).judged.faults.keys) == [pair[1]])
        #expect(await judge.judge([pair[1]], again: true).judged.faults.isEmpty)
    }

    @Test func `faulty parameters are left out of the file or adjusted`() async throws {
        let judge = ParameterJudge(Self.check)
        var layout = PostgresLayout(dataDirectory: "/d", stateDirectory: "/s", clusterName: "c", memberName: "m")
        layout.parameters = [
            ServerSetting("maintenance_work_mem", "20XB"), ServerSetting("unix_socket_permissions", "0700"),
            ServerSetting("checkpoint_timeout", "1"), ServerSetting("ignore_system_indexes", "off"),
        ]
        var catalog = try await SettingsCatalog.load(layout: layout.with(PostgresServer.programs), run: Self.run)
        let (judged, failure) = await judge.judge(layout.configuredParameters)
        #expect(failure == nil)
        catalog.judged = judged
        let files = PostgresConfigurationFiles(layout: layout, catalog: catalog)
        let (text, warnings) = files.mainText(.primary, synchronousStandbyNames: nil)
        #expect(!text.contains("maintenance_work_mem"))
        #expect(text.contains("unix_socket_permissions = '0700'") && text.contains("checkpoint_timeout = '30'"))
        #expect(text.contains("ignore_system_indexes = 'off'"))
        #expect(warnings.count == 2, "\(warnings)")
    }

    @Test(
        arguments: [
            ("0700", 448.0), ("0x1FF", 511), ("1e3", 1000), ("-5", -5), (" 7 ", 7), ("0.5", 0.5), ("0", 0),
            ("0888", nil),
            ("nan", nil), ("+-1", nil), ("5MB", nil), ("", nil),
        ] as [(String, Double?)])
    func numbersAreReadAsPostgresReadsThem(_ text: String, _ number: Double?) {
        #expect(SettingText.number(text) == number)
    }
}

extension PostgresLayout {
    fileprivate func with(_ binDirectory: String) -> PostgresLayout {
        var layout = self
        layout.binDirectory = binDirectory
        return layout
    }
}
