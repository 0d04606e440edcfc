import AgentConfiguration
import AgentRuntime
import BuiltInPlugins
import ClusterModel
import HighAvailability
import Logging
import PluginInterfaces

/// `crash-test-agent callbacks DIRECTORY COUNT SCRIPT`: the agent's queue of callbacks without an agent.
///
/// Gives it events with the timelines 1 to COUNT, and exits when the script has been told all of them. When it is killed
/// and started again, it goes on as an agent does: with what the queue has on disk.
enum CallbackCrash {
    static func run() async throws {
        let words = CommandLine.arguments
        guard words.count == 5, let count = UInt32(words[3]) else {
            throw AgentError("usage: \(words[0]) callbacks DIRECTORY COUNT SCRIPT")
        }
        // Held until the process ends. A child that has not become the script yet holds it too.
        _ = try StateDirectory(path: words[2]).open()
        // Earlier events may be repeated if a script starts before the disk has its event, so these wait for a busy disk.
        let queue = CallbackQueue(
            stateDirectory: words[2], logger: Logger(label: "callbacks"), yieldingLimit: .seconds(60))
        var registry = PluginRegistry()
        BuiltInPlugins.register(in: &registry)
        let section = try YAMLParser.parse(text: "{on_role_change: \(words[4])}", source: "callbacks")
        let handlers = try registry.callbacks.compactMap { try $0.makeHandler(section) }
        queue.use(handlers, CallbackSettings(), environment: ["PATH": "/usr/bin:/bin"])

        let told = Task { await queue.run() }
        let first = (queue.newest?.timeline?.number ?? 0) + 1
        func add(_ action: CallbackEvent.Action, _ role: MemberRole, _ number: UInt32) {
            var event = CallbackEvent(
                id: String(UInt64.random(in: .min ... .max), radix: 36), action: action, role: role, scope: "demo",
                member: "pg1", time: SystemClock.wallTime())
            event.timeline = Timeline(number)
            queue.add(event)
        }
        // An agent says first which role its member has. There is no callback for it here.
        add(.onStart, .primary, 0)
        for number in first..<max(first, count + 1) {
            while queue.report.waiting.count >= 20 { try await Task.sleep(for: .milliseconds(2)) }
            add(.onRoleChange, number % 2 == 0 ? .replica : .demoted, number)
        }
        queue.close()
        await told.value
    }
}
