import AgentConfiguration
import ConfigurationTree
import PluginInterfaces
import Testing

@testable import OperatorCLI

@Suite struct HealthCheckValidationTests {
    private func settings(_ section: String, method: String) throws -> HealthCheckSettings {
        var result = HealthCheckSettings()
        result.method = method
        result.node = try YAMLParser.parse(text: section, source: "c.yml")
        return result
    }

    @Test func `a missing program is reported for the host`() throws {
        let missing = try settings("command: /nonexistent/check --all", method: "command").hostComplaints()
        #expect(missing.count == 1)
        let start = "c.yml:1:10: health_check.command: cannot find the program /nonexistent/check,"
        #expect(missing.first?.description.hasPrefix(start) == true)
        let present = try settings("command: /bin/sh -c true", method: "command").hostComplaints()
        #expect(present.isEmpty)
        let unused = try settings("command: /nonexistent/check", method: "mounts").hostComplaints()
        #expect(unused.isEmpty)
    }

    @Test func `an unknown method is an error`() throws {
        let found = try settings("method: mounts", method: "mounts").complaints(plugins: PluginRegistry())
        #expect(found.map(\.path) == ["health_check.method"])
        #expect(found.containsError)
        #expect(HealthCheckSettings().complaints(plugins: PluginRegistry()).isEmpty)
    }
}
