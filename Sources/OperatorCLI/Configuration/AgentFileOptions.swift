import ArgumentParser
import ConfigurationTree

/// The options that name an agent's configuration file.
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

    @Option(help: NamedClusters.optionHelp) var cluster: String?

    /// The path of a file that exists; nil if the environment variables are the agent's configuration.
    ///
    /// - Parameter argument: what the command has as an argument, in place of an option.
    func place(_ argument: String? = nil) throws -> String? {
        let environment = CommandEnvironment.current
        let isName = argument.map { !environment.fileExists($0) && NamedClusters().has($0) } == true
        let name = try agreed(isName ? argument : nil, cluster, "cluster")
        let given = try agreed(isName ? nil : argument, config, "file")
        func hasVariables() throws -> Bool {
            let tree = try environment.readConfiguration(nil)
            return tree["scope"] != nil || environment.namesStore(tree)
        }
        var named: String?
        if let name, given == nil {
            named = try NamedClusters().file(of: name, prefersAgent: true) {
                try environment.configurationFile(nil) != nil || hasVariables()
            }
        }
        let path = try named ?? environment.configurationFile(given)
        if path == nil, try !hasVariables() {
            throw CommandFailure(
                "no configuration given: specify an agent's configuration file with -c FILE", status: 2)
        }
        if let name, path.flatMap(NamedClusters().cluster) != name,
            case let scope = try environment.readConfiguration(path)["scope"]?.scalarText, scope != name
        {
            throw CommandFailure(
                "the configuration in \(path ?? Self.variables) is for the cluster '\(scope ?? "?")', not '\(name)': run "
                    + "this command on a host of '\(name)', with its agent's file", status: 2)
        }
        environment.subject.select(
            CommandSubject.Selection(
                name: name, file: path, options: path.map { ["-c", $0] } ?? [], isTyped: given != nil, isLocal: true))
        return path
    }

    /// The path of a file that exists, for commands that name it to PostgreSQL.
    func path(_ argument: String? = nil) throws -> String {
        guard let path = try place(argument) else {
            throw CommandFailure("this command needs an agent's configuration file: specify it with -c FILE", status: 2)
        }
        return path
    }
}

/// The same, and the file or the cluster's name as an argument.
struct AgentFileArgument: ParsableArguments {
    @OptionGroup var options: AgentFileOptions

    @Argument(help: ArgumentHelp("The same as -c, or as --cluster.", valueName: "file")) var file: String?

    func place() throws -> String? { try options.place(file) }

    func path() throws -> String { try options.path(file) }
}

/// What the user has given as an argument, as an option, or alike as both.
func agreed(_ argument: String?, _ option: String?, _ noun: String) throws -> String? {
    if let argument, let option, argument != option {
        throw CommandFailure("both \(argument) and \(option) are given: specify only one \(noun)", status: 2)
    }
    return argument ?? option
}
