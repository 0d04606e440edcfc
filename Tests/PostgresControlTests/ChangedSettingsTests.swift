import ClusterModel
import TestServers
import Testing

@testable import PostgresControl

/// Settings that change while PostgreSQL runs, and count only after its next start.
@Suite(.serialized, .enabled(if: PostgresServer.isInstalled), .timeLimit(.minutes(5)))
struct ChangedSettingsTests {
    @Test func `a server is reached where it listens until it is restarted`() async throws {
        try await withServers(["a"]) { servers in
            let server = servers[0]
            try await server.initialize()
            let process = try await server.start(.primary)
            var layout = server.layout
            layout.port = try LocalPorts.take()
            layout.listenAddresses = "127.0.0.1,localhost"
            _ = try await PostgresConfigurationFiles(layout: layout, catalog: nil).write(.primary)
            try await server.postmaster.reload(process)
            let monitor = PostgresMonitor(layout: layout, logger: server.logger)
            let sample = try await monitor.sample(within: .seconds(60)).get()
            #expect(
                sample.pendingRestart?["port"]
                    == .object([
                        "old_value": .string(String(server.layout.port)), "new_value": .string(String(layout.port)),
                    ]))
            #expect(sample.pendingRestart?["listen_addresses"]?["new_value"] == "127.0.0.1,localhost")
            #expect(await monitor.listening?.port == server.layout.port)
            try await PostgresOperations(layout: layout, logger: server.logger).checkpoint(within: .seconds(60))

            _ = try await server.postmaster.stopFast(process, within: .seconds(60))
            let postmaster = Postmaster(layout: layout, control: server.control, logger: server.logger)
            let next = try await postmaster.start(asStandby: false)
            #expect(try await postmaster.waitUntilAccepting(next, within: .seconds(60)) == .accepting)
            #expect(try await monitor.sample(within: .seconds(60)).get().pendingRestart == nil)
            #expect(await monitor.listening?.port == layout.port)
            await monitor.disconnect()
        }
    }

    @Test func `a server starts with its last settings whatever its files say`() async throws {
        try await withServers(["a"]) { servers in
            let server = servers[0]
            try await server.initialize()
            let process = try await server.start(.primary)
            let monitor = server.monitor
            let settings = try await monitor.startSettings(within: .seconds(60))
            await monitor.disconnect()
            #expect(settings.contains(ServerSetting("shared_buffers", "16MB")))
            #expect(settings.contains(ServerSetting("shared_preload_libraries", "")))
            #expect(!settings.contains { ["hba_file", "data_directory", "primary_conninfo"].contains($0.name) })
            // It counts more than the agent's file.
            _ = try await server.sql("ALTER SYSTEM SET shared_preload_libraries = 'no_such_library'")
            _ = try await server.postmaster.stopFast(process, within: .seconds(60))

            var postmaster = server.postmaster
            let failed = try await postmaster.start(asStandby: false)
            #expect(try await postmaster.waitUntilAccepting(failed, within: .seconds(60)) == .exited)
            postmaster.layout.startOverrides = settings
            let started = try await postmaster.start(asStandby: false)
            #expect(try await postmaster.waitUntilAccepting(started, within: .seconds(60)) == .accepting)
            try await postmaster.reload(started)
            let sample = try await server.sampled { $0.pendingRestart != nil }
            #expect(sample.pendingRestart?.members.map(\.key) == ["shared_preload_libraries"])
        }
    }

    @Test func `a mistake in the rules for clients is told, and is no obstacle to a start`() async throws {
        try await withServers(["a"]) { servers in
            let server = servers[0]
            try await server.initialize()
            let process = try await server.start(.primary)
            try await PostgresConfigurationFiles(layout: server.layout, catalog: nil).saveCopies()
            var layout = server.layout
            layout.hbaLines?.append("hosst all all 127.0.0.1/32 trust")
            let files = PostgresConfigurationFiles(layout: layout, catalog: nil)
            _ = try await files.write(.primary)
            TestAccount.own(server.root)
            try await server.postmaster.reload(process)
            let monitor = server.monitor
            var rules: [String] = []
            for _ in 0..<500 where rules.isEmpty {
                _ = try await monitor.sample(within: .seconds(60)).get()
                rules = await monitor.faultyRules
                try await Task.sleep(for: .milliseconds(10))
            }
            #expect(rules.first?.contains("hosst") == true)
            await monitor.disconnect()
            _ = try await server.postmaster.stopFast(process, within: .seconds(60))

            let failed = try await server.postmaster.start(asStandby: false)
            #expect(try await server.postmaster.waitUntilAccepting(failed, within: .seconds(60)) == .exited)
            let newer = try #require(try await files.takeLastHBA())
            let started = try await server.postmaster.start(asStandby: false)
            #expect(try await server.postmaster.waitUntilAccepting(started, within: .seconds(60)) == .accepting)
            try await files.putBackHBA(newer)
            #expect(try Files.readText(files.hbaFile)?.contains("hosst") == true)
        }
    }

    @Test func `a login that the server does not know yet is no obstacle`() async throws {
        try await withServers(["a"]) { servers in
            let server = servers[0]
            try await server.initialize()
            try await server.start(.primary)
            var layout = server.layout
            layout.superuser.password = Password("new")
            layout.keepLogins(of: server.layout)
            let monitor = PostgresMonitor(layout: layout, logger: server.logger)
            _ = try await monitor.sample(within: .seconds(60)).get()
            #expect(await monitor.usesOlderLogin)
            await monitor.disconnect()
            _ = try await server.sql("ALTER ROLE postgres PASSWORD 'new'")
            _ = try await monitor.sample(within: .seconds(60)).get()
            #expect(await !monitor.usesOlderLogin)
            await monitor.disconnect()
        }
    }
}
