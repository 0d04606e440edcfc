import ClusterModel
import Foundation
import PluginInterfaces
import TestServers
import Testing

@testable import PostgresControl

/// A promotion that waits for a command of the administrator's.
@Suite(.serialized, .enabled(if: PostgresServer.isInstalled), .timeLimit(.minutes(5)))
struct RecoveryCommandTests {
    @Test func `the logger is found by its title in every version`() {
        for title in ["postgres: logger \0", "postgres: demo: logger ", "postgres: demo: syslogger \0"] {
            #expect(ServerChildren.Role(title: title) == .logger, "\(title)")
        }
        #expect(ServerChildren.Role(title: "postgres: demo: datachecksum launcher ") == .other)
    }

    @Test(arguments: ["", "archiver-db: ", "logger: ", "walsender: ", "checkpointer: ", "startup: ", "a: archiver: "])
    func `neither the cluster's name nor a user's gives a process its role`(cluster: String) {
        func role(_ title: String) -> ServerChildren.Role { .init(title: "postgres: \(cluster)\(title)\0\0") }
        for user in ["app", "archiver", "logger", "checkpointer", "startup", "walsender_2", "a: logger"] {
            for client in ["10.0.0.1(40000) idle", "::1(40000) COMMIT waiting for 0/3000148", "[local] idle"] {
                #expect(role("\(user) shop \(client)") == .other)
                #expect(!RecoveryProgress.isStartup("postgres: \(cluster)\(user) shop \(client)"))
            }
        }
        #expect(role("background writer ") == .other && role("checkpointer performing shutdown checkpoint") == .service)
        #expect(role("archiver last was 00000002.history") == .archiver && role("logger ") == .logger)
        #expect(role("io worker 0") == .service)
        #expect(role("walsender logger 10.0.0.2(40112) sending backup \"daily: archiver\"") == .sender)
    }

    @Test func `the process that recovers is found by its title`() {
        #expect(RecoveryProgress.isStartup("postgres: startup recovering 000000010000000000000003\0"))
        #expect(RecoveryProgress.isStartup("postgres: demo: startup   waiting for 000000010000000000000003"))
        #expect(!RecoveryProgress.isStartup("postgres: demo: app startup 10.0.0.1(40000) idle"))
        #expect(!RecoveryProgress.isStartup("postgres: demo: checkpointer "))
    }

    @Test func `a command can be left out whatever the configuration says`() {
        var layout = PostgresLayout(dataDirectory: "/data", stateDirectory: "/state", clusterName: "c", memberName: "m")
        layout.recoveryConf = [ServerSetting("restore_command", "a"), ServerSetting("recovery_end_command", "b")]
        var standby = StandbySettings(upstream: nil, restoreCommand: "c")
        standby.leftOut = ["restore_command"]
        let settings = standby.settings(layout)
        #expect(settings.filter { $0.name == "restore_command" } == [ServerSetting("restore_command", "")])
        #expect(settings.contains(ServerSetting("recovery_end_command", "b")))
    }

    /// A signal to the command itself would make PostgreSQL end as after a crash.
    @Test(arguments: ["restore_command", "recovery_end_command"])
    func `a fast shutdown ends the wait, and the promotion succeeds without the command`(setting: String) async throws {
        try await withServers(["a", "b"]) { servers in
            let (a, b) = (servers[0], servers[1])
            try await a.initialize()
            try await a.start(.primary)
            try await a.operations.createRoles(within: .seconds(60))
            try await b.clone(from: a)
            var layout = b.layout
            let mark = b.root + "/hangs"
            layout.recoveryConf = [ServerSetting(setting, "test ! -e \(mark) || exec sleep 1000; false")]
            var standby = StandbySettings(upstream: a.endpoint)
            func write(_ settings: StandbySettings) async throws {
                let catalog = try await SettingsCatalog.load(layout: layout, run: TestServer.run)
                let files = PostgresConfigurationFiles(layout: layout, catalog: catalog)
                _ = try await files.prepareStart(as: .standby(settings))
            }
            func begin() async throws -> RunningPostmaster {
                let process = try await b.postmaster.start(asStandby: true)
                let outcome = try await b.postmaster.waitUntilAccepting(process, within: .seconds(60))
                #expect(outcome == .accepting, "\(b.log.suffix(2000))")
                return process
            }
            try await write(standby)
            var process = try await begin()
            try await b.sampled { $0.replicationState == .streaming }
            _ = FileManager.default.createFile(atPath: mark, contents: nil)
            try await a.kill9()
            try b.promote()
            let until = SystemClock.now() + .seconds(30)
            while RecoveryProgress.read(postmaster: process.processID).restoreCommand == nil {
                try #require(SystemClock.now() < until, "no command runs: \(b.log.suffix(2000))")
                try await Task.sleep(for: .milliseconds(50))
            }
            #expect(try await !b.postmaster.waitForPromotion(process, within: .seconds(1)))

            let outcome = try await b.postmaster.stopFast(process, within: .seconds(60))
            #expect(outcome == .stopped(by: .fast), "\(outcome)")
            standby.upstream = nil
            standby.leftOut = [setting]
            try await write(standby)
            process = try await begin()
            try b.promote()
            #expect(try await b.postmaster.waitForPromotion(process, within: .seconds(60)), "\(b.log.suffix(2000))")
            let answer = try await b.sql(
                "CREATE TABLE public.written AS SELECT 1 AS one; SELECT one::text FROM public.written")
            #expect(answer == "1")
        }
    }
}
