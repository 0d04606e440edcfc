import AgentConfiguration
import ClusterModel
import ConfigurationTree
import Testing

@Suite struct HealthCheckSettingsTests {
    private func load(_ section: String) -> ConfigurationLoader.Loaded {
        Samples.load(Samples.minimal + "health_check: \(section)\n")
    }

    private func check(_ section: String) throws -> HealthCheckSettings {
        try #require(load(section).settings).healthCheck
    }

    private func complaints(_ section: String) -> [String] {
        load(section).complaints.map { "\($0.severity) \($0.path): \($0.message)" }
    }

    @Test func `a command is enough`() throws {
        let settings = try check("{command: /bin/check --all}")
        #expect(settings.method == "command")
        #expect(settings.node["command"]?.text == "/bin/check --all")
        #expect(settings.interval == .seconds(10))
        #expect(settings.timeout == .seconds(5))
        #expect(settings.failures == 3)
        #expect(complaints("{command: /bin/check --all}").isEmpty)
    }

    @Test func `a method has a section of its own`() throws {
        let section = "{method: mounts, mounts: {directory: /a}, interval: 500ms, timeout: 2, failures: 1}"
        let settings = try check(section)
        #expect(settings.method == "mounts")
        #expect(settings.node["mounts"]?["directory"]?.text == "/a")
        #expect(settings.interval == .milliseconds(500))
        #expect(settings.timeout == .seconds(2))
        #expect(settings.failures == 1)
        #expect(complaints(section).isEmpty)
    }

    @Test(arguments: ["", "{}", "{command: '', interval: 1}"])
    func `an empty section or command means no check`(section: String) throws {
        #expect(try check(section).method == nil)
        #expect(complaints(section).isEmpty)
    }

    @Test(arguments: [
        ("{interval: 1}", "warning health_check.command: missing; no health check runs"),
        ("{command: a, method: b}", "warning health_check.command: is ignored, because method is set"),
        ("{command: a, timout: 1}", "warning health_check.timout: unknown key, ignored; did you mean 'timeout'?"),
        ("{command: a, timeout: 0}", "warning health_check.timeout: must be at least 100ms; using the default, 5s"),
        ("{command: [a, b]}", "error health_check.command: expected a string, found a list"),
        ("{command: a, interval: soon}", "error health_check.interval: 'soon' is not a duration"),
        ("{command: a, failures: 0}", "error health_check.failures: '0' is not a whole number from 1 to 1000"),
        ("/bin/check", "error health_check: expected a mapping"),
    ])
    func `a mistake is reported once`(section: String, start: String) {
        let found = complaints(section)
        #expect(found.count == 1, "\(found)")
        #expect(found.first?.hasPrefix(start) == true, "\(found)")
    }

    @Test func `a time limit of 0 does not make every run fail`() throws {
        #expect(try check("{command: a, timeout: 0}").timeout == .seconds(5))
    }

    @Test func `a check stays the same when only its times change`() throws {
        let first = try check("{command: a}")
        let slower = try check("{interval: 1min, command: a}")
        let other = try check("{command: b}")
        let removed = try check("{}")
        #expect(first.isSameCheck(as: slower))
        #expect(!first.isSameCheck(as: other))
        #expect(!first.isSameCheck(as: removed))
    }

    @Test func `a reload changes the check`() throws {
        let running = try #require(load("{command: a}").settings)
        let newer = try #require(load("{command: b, failures: 9}").settings)
        let (settings, warnings) = ConfigurationLoader.reloading(running, with: newer)
        #expect(warnings.isEmpty)
        #expect(settings.healthCheck == newer.healthCheck)
    }

    @Test func `the dynamic configuration cannot set the command`() throws {
        let (decoded, warnings) = try Samples.dynamic(#"{"health_check": {"command": "/bin/check"}}"#)
        #expect(warnings.count == 1)
        #expect(warnings.first?.contains("health_check: unknown key, ignored") == true)
        let dynamic = try #require(decoded)
        let local = try #require(Samples.load(Samples.minimal).settings)
        let (effective, _) = ConfigurationLoader.effective(local: local, dynamic: dynamic, allPeersOurs: true)
        #expect(effective.local.healthCheck.method == nil)
    }
}
