import ArgumentParser
import ConfigurationTree

/// The option that names an agent's configuration file.
struct AgentFileOptions: ParsableArguments {
    /// What messages call a configuration without a file.
    static let variables = "the environment variables"

    @Option(
        name: [.customShort("c"), .customLong("config"), .customLong("config-file")],
        help: ArgumentHelp(
            "The YAML file of an agent.",
            discussion: """
                Default: $MATRIARCH_CONFIG_FILE, then $PATRONICTL_CONFIG_FILE, then the agent's own environment variables.
                """, valueName: "file"))
    var config: String?

    /// The path of a file that exists; nil if the environment variables are the agent's configuration.
    ///
    /// - Parameter named: what the command has as an argument, in place of the option.
    func place(_ named: String? = nil) throws -> String? {
        let environment = CommandEnvironment.current
        if let named, let config, named != config {
            throw CommandFailure("both \(named) and \(config) are given: specify only one file", status: 2)
        }
        if let path = try environment.configurationFile(named ?? config) { return path }
        let tree = try environment.readConfiguration(nil)
        guard tree["scope"] != nil || environment.namesStore(tree) else {
            throw CommandFailure(
                "no configuration given: specify an agent's configuration file with -c FILE", status: 2)
        }
        return nil
    }

    /// The path of a file that exists, for commands that name it to PostgreSQL.
    func path() throws -> String {
        guard let path = try place() else {
            throw CommandFailure("this command needs an agent's configuration file: specify it with -c FILE", status: 2)
        }
        return path
    }
}
