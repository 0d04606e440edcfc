import AgentConfiguration
import ClusterModel
import HighAvailability
import PluginInterfaces
import PostgresControl
import Testing

@testable import AgentRuntime

/// What PostgreSQL's part of the agent gets from the configuration.
struct SettingsInForceTests {
    private func inForce(_ lines: String, dynamic: String = "{}", version: Int? = nil) throws -> SettingsInForce {
        let text = """
            scope: demo
            name: pg1
            restapi: {listen: '127.0.0.1:8008'}
            embedded: {path: /srv/store}
            postgresql:
              listen: 127.0.0.1:5433
              data_dir: /srv/pg1
              authentication:
                superuser: {username: postgres}
                replication: {username: replicator}
                rewind: {username: rewinder}
              \(lines)
            """
        let loaded = ConfigurationLoader.load(text: text, source: "c", environment: [:], knownStores: ["embedded"])
        let settings = try #require(loaded.settings, "\(loaded.complaints)")
        let cluster = try #require(DynamicSettings.decode(try JSONValue.parse(dynamic), source: "config").settings)
        let setup = AgentSetup(
            settings: settings, registry: PluginRegistry(), configurationPath: nil, environment: [:])
        return SettingsInForce(
            setup,
            ConfigurationLoader.effective(local: settings, dynamic: cluster, allPeersOurs: true, majorVersion: version)
                .configuration)
    }

    @Test func `every connection and every script gets krbsrvname`() throws {
        for (lines, dynamic) in [("krbsrvname: pg", "{}"), ("", #"{"postgresql":{"krbsrvname":"pg"}}"#)] {
            let inForce = try inForce(lines, dynamic: dynamic)
            let layout = inForce.layout
            for login in [layout.superuser, layout.replication, layout.rewindLogin] {
                #expect(login.options == [ServerSetting("krbsrvname", "pg")])
            }
            let standby = StandbySettings(upstream: ServerEndpoint(host: "pg2", port: 5432))
            #expect(standby.primaryConnInfo(layout)?.contains(" krbsrvname=pg ") == true)
            #expect(inForce.childEnvironment["PGKRBSRVNAME"] == "pg")
        }
        #expect(try inForce("").childEnvironment["PGKRBSRVNAME"] == nil)
    }

    @Test(arguments: [18, 19]) func `some defaults depend on PostgreSQL's version`(version: Int) throws {
        let usual = try inForce("", dynamic: #"{"synchronous_mode":true}"#, version: version)
        #expect(usual.layout.parameter("max_locks_per_transaction") == (version < 19 ? "64" : "128"))
        #expect(usual.machine.slots.standbySlots == (version < 19 ? .off : .managed))
        let own = try inForce(
            "", dynamic: #"{"postgresql":{"parameters":{"max_locks_per_transaction":64}}}"#, version: version)
        #expect(own.layout.parameter("max_locks_per_transaction") == "64" && own.machine.slots.standbySlots == .off)
    }

    @Test(arguments: [
        ("", ZoneChoice.spread, false), (#""synchronous_cross_site":"Remote_Only","#, .remoteOnly, false),
        (#""synchronous_cross_site":"remote_only","synchronous_mode_strict":"true","#, .remoteOnly, true),
        (#""synchronous_cross_site":"local_only","synchronous_mode_strict":true,"#, .localOnly, false),
        (#""synchronous_cross_site":"local_only","synchronous_zone_strict":true,"#, .spread, true),
    ])
    func `strict mode with remote_only requires another zone`(json: String, zones: ZoneChoice, isZoneStrict: Bool)
        throws
    {
        let settings = try inForce("", dynamic: #"{\#(json)"synchronous_mode":true}"#).machine.synchronous
        #expect(settings.zones == zones && settings.isZoneStrict == isZoneStrict)
    }

    @Test(arguments: [
        ("synchronous_standby_names: dr", #"{"synchronous_mode":true}"#),
        ("hot_standby_feedback: off", #"{"slots":{"a":{"type":"logical","database":"d","plugin":"p"}}}"#),
        ("synchronized_standby_slots: dr", #"{"manage_synchronized_standby_slots":true}"#),
    ])
    func `a parameter that another setting overrides is reported`(parameter: String, dynamic: String) throws {
        let lines = "parameters: {\(parameter)}"
        let reports = try inForce(lines, dynamic: dynamic).overriddenParameters
        #expect(reports.count == 1 && reports.first?.contains(parameter.prefix { $0 != ":" }) == true)
        #expect(try inForce(lines).overriddenParameters == [])
        #expect(try inForce("", dynamic: dynamic).overriddenParameters == [])
    }

    @Test func `the machine knows whether there is a health check`() throws {
        #expect(try inForce("\nhealth_check: {command: check, failures: 7}").machine.ownCheckFailures == 7)
        #expect(try inForce("").machine.ownCheckFailures == nil)
    }

    @Test func `sockets can be configured for the whole cluster`() throws {
        let layout = try inForce(
            "", dynamic: #"{"postgresql":{"use_unix_socket":true,"use_unix_socket_repl":true}}"#
        ).layout
        #expect(layout.useUnixSocket && layout.useUnixSocketForReplication)
        let own = try inForce("use_unix_socket_repl: true").layout
        #expect(!own.useUnixSocket && own.useUnixSocketForReplication)
    }
}
