import ChildProcesses
import ClusterModel
package import ConfigurationTree
package import PluginInterfaces

/// Creates the health check for `health_check.command`. It is the method that is used if no other is named.
///
/// ```yaml
/// health_check:
///   command: pg_isready --quiet --port 6432
/// ```
package struct ScriptHealthCheckFactory: HealthCheckFactory {
    /// The section with this name is the command line itself.
    package let name = "command"

    package init() {}

    package func makeCheck(_ section: ConfigurationNode?) throws(ConfigurationComplaints) -> any HealthCheck {
        let path = "health_check.command"
        let mark = section?.mark ?? SourceMark(source: "configuration")
        guard let line = section?.text else {
            throw ConfigurationComplaints(ConfigurationComplaint(at: mark, path: path, "expected a command line"))
        }
        do throws(ShellWordsError) {
            let (executable, words) = try ShellWords.command(line)
            return ScriptHealthCheck(executable: executable, words: words)
        } catch {
            // Without the line, which may contain a password: the answer to `POST /reload` has this text.
            throw ConfigurationComplaints(
                ConfigurationComplaint(at: mark, path: path, "cannot be split into words: \(error)"))
        }
    }
}

/// Runs a command as the health check. Exit status 0 passes.
///
/// Like a hook, it gets no additional arguments, and one line of JSON on its standard input. The environment variable
/// MATRIARCH_ROLE also contains the role.
struct ScriptHealthCheck: HealthCheck {
    let executable: String
    let words: [String]

    func check(_ context: HealthCheckContext) async throws(PluginFailure) {
        let facts: JSONObject = [
            "action": "health_check", "scope": .string(context.scope), "member": .string(context.memberName),
            "role": .string(context.role.rawValue),
        ]
        let command = PluginCommand(
            executable, words, environment: ["MATRIARCH_ROLE": context.role.rawValue],
            input: JSONValue.object(facts).serialized() + "\n")
        let end = await context.run(command, nil)
        if end.isSuccess { return }
        // The reason names the program. The REST API shows the failure, so only the log has the reason.
        if case .notStarted = end { throw PluginFailure("could not be started") }
        throw PluginFailure(end.explanation)
    }
}
