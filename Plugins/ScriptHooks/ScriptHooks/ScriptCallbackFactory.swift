import ChildProcesses
package import ConfigurationTree
package import PluginInterfaces

/// Creates the handler for `postgresql.callbacks`: a command line for each of the five actions.
///
/// ```yaml
/// callbacks:
///   on_role_change: /etc/ha/move-address.sh --interface eth0
///   timeout: 120
/// ```
/// `timeout` limits each callback: seconds, or with a unit (`90s`, `5min`); 0 means no limit. The default is 5
/// minutes. The agent itself uses `newer_event_waits` and `retries`.
package struct ScriptCallbackFactory: CallbackFactory {
    package static let defaultTimeout: Duration = .seconds(300)
    package let displayName = "command"

    package init() {}

    package func makeHandler(_ section: ConfigurationNode?) throws(ConfigurationComplaints) -> (any CallbackHandler)? {
        let path = "postgresql.callbacks"
        guard let section else { return nil }
        var complaints: [ConfigurationComplaint] = []
        switch section.content {
        case .null: return nil
        case .map: break
        case .scalar, .list:
            throw ConfigurationComplaints([
                ConfigurationComplaint(
                    at: section.mark, path: path, "expected a mapping like 'on_role_change: /path/to/command'")
            ])
        }
        var commands: [CallbackEvent.Action: ScriptCallbacks.Command] = [:]
        for action in CallbackEvent.Action.allCases {
            guard let node = section[action.rawValue], !node.isNull else { continue }
            let key = "\(path).\(action.rawValue)"
            guard case .scalar(let line, _) = node.content else {
                complaints.append(ConfigurationComplaint(at: node.mark, path: key, "expected a command line"))
                continue
            }
            // An empty line disables a callback of an inherited configuration.
            if line.allSatisfy(\.isWhitespace) { continue }
            do throws(ShellWordsError) {
                let (executable, words) = try ShellWords.command(line)
                commands[action] = ScriptCallbacks.Command(executable: executable, words: words)
            } catch {
                complaints.append(
                    ConfigurationComplaint(at: node.mark, path: key, "'\(line)' cannot be split into words: \(error)"))
            }
        }
        var timeout: Duration? = Self.defaultTimeout
        if let node = section["timeout"], !node.isNull {
            if case .scalar(let text, _) = node.content, let duration = ValueText.duration(text), duration >= .zero {
                timeout = duration == .zero ? nil : duration
            } else {
                complaints.append(
                    ConfigurationComplaint(
                        at: node.mark, path: "\(path).timeout",
                        "expected seconds, or a duration such as 90s or 5min; 0 for no limit"))
            }
        }
        if !complaints.isEmpty { throw ConfigurationComplaints(complaints) }
        return commands.isEmpty ? nil : ScriptCallbacks(commands: commands, timeout: timeout)
    }
}
