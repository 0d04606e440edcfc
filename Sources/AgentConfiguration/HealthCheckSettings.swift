import ClusterModel
package import ConfigurationTree

/// `health_check`, Matriarch only: the operator's own check of this member.
///
/// It is read only from the member's own file, so that write access to the store does not allow running commands.
package struct HealthCheckSettings: Sendable, Equatable {
    /// The name of the plugin that runs `health_check.command`.
    package static let commandMethod = "command"

    /// The name of the plugin, which decodes `health_check.<method>`; nil if no check is configured.
    package var method: String?
    /// The whole section.
    package var node = ConfigurationNode(.map([]), at: SourceMark(source: "built-in defaults"))
    /// From the end of one run to the start of the next.
    package var interval = SettingsTable.duration("health_check.interval")
    package var timeout = SettingsTable.duration("health_check.timeout")
    /// How many runs in a row must fail.
    package var failures = SettingsTable.number("health_check.failures")

    package init() {}

    /// Whether both have the same plugin with the same settings. The times and the number of failures may differ.
    package func isSameCheck(as other: HealthCheckSettings) -> Bool {
        guard let method, method == other.method else { return false }
        return node[method]?.json == other.node[method]?.json
    }
}

extension HealthCheckSettings {
    init(_ section: ConfigurationReader) {
        self.init()
        node = section.node
        interval = Self.time("interval", in: section)
        timeout = Self.time("timeout", in: section)
        failures = section.number("failures")
        // An empty line disables the command of an inherited configuration.
        let command = section.string("command", allowEmpty: true) ?? ""
        let hasCommand = !command.allSatisfy(\.isWhitespace)
        if let name = section.string("method") {
            method = name
            section.allow(name)
            if hasCommand, name != Self.commandMethod {
                section.warn("command", "is ignored, because method is set; remove one of them")
            }
        } else if hasCommand {
            method = Self.commandMethod
        } else if !section.has("command"), !section.has("method"), !section.node.pairs.isEmpty {
            section.warn("command", "missing; no health check runs without a command or a method")
        }
    }

    /// For other scripts, 0 means no limit. Here it would make every run fail.
    private static func time(_ key: String, in section: ConfigurationReader) -> Duration {
        let value: Duration = section.duration(key)
        if value >= .milliseconds(100) { return value }
        let row = section.row(key)
        section.warn(key, "must be at least 100ms; using the default, \(row.text(row.standard))")
        return SettingsTable.duration(row.key)
    }
}
