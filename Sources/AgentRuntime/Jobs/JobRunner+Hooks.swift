import AgentConfiguration
import ChildProcesses
import ClusterModel
import HighAvailability
import PluginInterfaces
import PostgresControl
import SystemServices

/// The hooks that the agent waits for.
extension JobRunner {
    func prePromote(_ fence: Fence) async -> JobEnd {
        let (end, output) = await ask(
            inForce.effective.postgresql.prePromote, "pre_promote", ["fence": .string("\(fence)")])
        switch end {
        case .exited(0): return .done
        case .cancelled: return .cancelled
        default: return .failed("pre_promote \(end.explanation)\(output)")
        }
    }

    /// The hooks before this leader stops for a planned change of leader. Returns why there must be none.
    func askHooks(_ fence: Fence, candidate: String?, isLeaving: Bool) async -> String? {
        let facts: JSONObject = [
            "fence": .string("\(fence)"), "candidate": candidate.map(JSONValue.string) ?? .null,
        ]
        let (end, output) = await ask(inForce.effective.postgresql.preSwitchover, "pre_switchover", facts)
        var refusal = end.isSuccess ? nil : "pre_switchover \(end.explanation)\(output)"
        if refusal == nil || isLeaving { refusal = await holdClients() }
        if refusal == nil || isLeaving { _ = await ask(inForce.effective.postgresql.beforeStop, "before_stop") }
        return refusal
    }

    /// Runs a hook, if it is configured. Returns also the end of its output, for a message.
    ///
    /// - Parameter facts: what the hook reads from its standard input, besides what every hook does.
    func ask(_ hook: Hook, _ name: String, _ facts: JSONObject = [:]) async -> (CommandEnd, output: String) {
        guard let line = hook.line else { return (.exited(0), "") }
        let directory = layout.dataDirectory
        let control = await blocking { (try? ControlFile.read(dataDirectory: directory))??.data }
        var event: JSONObject = [
            "action": .string(name), "scope": .string(setup.settings.scope), "member": .string(setup.settings.name),
            "role": control?.state == .inProduction ? "primary" : "replica",
            "timeline": control.map { .integer(Int64($0.timeline.number)) } ?? .null,
        ]
        for fact in facts.members { event[fact.key] = fact.value }
        let input = JSONValue.object(event).serialized() + "\n"
        let tail = LineTail(limit: 3)
        let end = await runHook(name, tail) { () throws(ShellWordsError) in
            try HookCommands.plain(line, input: input, deadline: hook.timeout)
        }
        return (end, tail.suffix)
    }
}
