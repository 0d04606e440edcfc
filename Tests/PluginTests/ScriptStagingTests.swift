import ClusterModel
import ConfigurationTree
import PluginInterfaces
import ScriptHooks
import Testing

@Suite(.timeLimit(.minutes(5)))
struct ScriptStagingTests {
    private func method(_ section: Yaml) throws -> (any StagingMethod)? {
        try ScriptCommandFactory().makeBootstrapMethod(name: "tool", section.node) as? any StagingMethod
    }

    @Test("A section's ordinary command is never used beside a running cluster")
    func ordinary() throws {
        #expect(try method(["command": "restore", "no_params": "true"]) == nil)
        #expect(try method(["command": "restore"]) == nil)
    }

    @Test("The command learns the place and the target, and arguments without a value are left out")
    func placeholders() async throws {
        let playground = try Playground()
        let script = try playground.script("tool", "printf '%s\\n' \"$PGDATA\" \"$@\" > '\(playground.path)/words'")
        let line = "\(script) --path={datadir} --target-{type}={target} --set={backup} --timeline={timeline} restore"
        let tool = try #require(try method(["staging_command": .quoted(line)]))
        var order = StagingOrder(liveDataDirectory: "/srv/data")
        order.target = .restorePoint("before the migration")
        order.timeline = Timeline(3)
        try await tool.stage(order, playground.context(upstream: nil))
        let data = playground.path + "/data"
        #expect(
            playground.read("words")
                == "\(data)\n--path=\(data)\n--target-name=before the migration\n--timeline=3\nrestore\n")
    }

    @Test(
        "A command that could write to the live data is refused",
        arguments: [
            ("tool restore", "must restore to {datadir}"),
            ("tool {datadir} {tablespaces} --pg1-path=/srv/data", "contains /srv/data"),
            ("tool {datadir} {tablespaces} /mnt/fast/", "contains /mnt/fast"),
            ("tool {datadir}", "would overwrite the tablespace /mnt/fast"),
            ("tool {datadir} --repo=/srv/data-backups -T /mnt/fast={tablespaces}/1", nil),
        ])
    func refused(_ line: String, _ reason: String?) throws {
        let tool = try #require(try method(["staging_command": .quoted(line)]))
        var order = StagingOrder(liveDataDirectory: "/srv/data")
        order.liveTablespaces = ["/mnt/fast"]
        guard let reason else { return try tool.check(order) }
        let error = #expect(throws: PluginFailure.self) { try tool.check(order) }
        #expect(error?.description.contains(reason) == true, "\(String(describing: error))")
    }
}
