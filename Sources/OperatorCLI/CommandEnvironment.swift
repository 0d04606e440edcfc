import AgentConfiguration
package import ClusterModel
package import ClusterReports
package import ConfigurationTree
import PluginInterfaces
import SystemServices

/// Everything outside the program that a command uses, so that tests can replace it.
package struct CommandEnvironment: Sendable {
    /// Writes to standard output. Removes terminal control characters, because much of the text comes from members and
    /// the store.
    package var write: @Sendable (String) -> Void
    /// Writes a line to standard error.
    package var complain: @Sendable (String) -> Void
    /// Shows a prompt and reads a line; nil at the end of the input.
    package var ask: @Sendable (String) -> String?
    /// Like `ask`, but does not show what is typed.
    package var askSecret: @Sendable (String) -> String? = { _ in nil }
    /// Whether standard output is a terminal.
    package var isTerminal: Bool
    /// The terminal's width; nil if there is no limit.
    package var width: @Sendable () -> Int?
    package var variable: @Sendable (String) -> String?
    package var now: @Sendable () -> WallTime
    package var sleep: @Sendable (Duration) async throws -> Void
    /// Reads a configuration file (or directory) as a tree, merged with the environment variables; nil: these alone.
    package var readConfiguration: @Sendable (String?) throws -> ConfigurationNode
    /// Reads YAML text; the second argument names its source in error messages.
    package var readYAML: @Sendable (String, String) throws -> JSONValue
    /// Reads a whole file; `-` means standard input.
    package var readFile: @Sendable (String) throws -> String
    /// Whether a file exists at this path.
    package var fileExists: @Sendable (String) -> Bool
    /// Opens an editor with a text; nil if the text was not changed or the editor failed.
    package var edit: @Sendable (String) throws -> String?
    package var makeAPI: @Sendable (ControlConfiguration) throws -> any ClusterAPI
    /// All errors and warnings about a configuration, and, if requested, about this host. Without a path, the environment
    /// variables are the configuration; so it is for the functions below.
    package var validate: @Sendable (_ path: String?, _ host: Bool) throws -> [ConfigurationComplaint]

    /// Clears the screen; does nothing if standard output is not a terminal.
    var clearScreen: @Sendable () -> Void = {}
    /// The names in a directory.
    var readDirectory: @Sendable (String) throws -> [String] = { throw CommandFailure("cannot read \($0)") }
    var subject = CommandSubject()
    /// How long `list --all` waits for a cluster. Its requests end sooner, so this only ends a wait for a file or a secret.
    var longestLook = Duration.seconds(25)
    /// The plugins that the program was built with.
    var plugins = PluginRegistry()
    /// Whether a configuration has the section of a store.
    var namesStore: @Sendable (ConfigurationNode) -> Bool = { ConfigurationLoader.namesStore($0, knownStores: []) }
    /// Opens a cluster's store.
    var openStore: @Sendable (_ place: StorePlace) throws -> OpenedStore = { _ in
        throw CommandFailure("this program was built without store plugins")
    }
    /// An agent's settings, from its file and the environment variables.
    var readSettings: @Sendable (_ path: String?) throws -> Settings = { _ in
        throw CommandFailure("this program was built without store plugins")
    }
    /// The store section of a file. Ignores the rest of the file and the environment variables.
    var readStoreSection: @Sendable (_ path: String) throws -> (name: String, section: JSONValue) = { path in
        throw CommandFailure("\(path): this program was built without store plugins")
    }
    /// Makes the archive for WAL; nil if the program was built without one.
    var archive: (any WALArchiveFactory)?
    /// Makes a bootstrap method from its section; nil if no plugin has it.
    var bootstrapMethod: @Sendable (_ name: String, ConfigurationNode?) throws -> (any BootstrapMethod)? = { _, _ in nil
    }
    /// Collects everything that an agent with this configuration file depends on. The timeout is for the store.
    var examine: @Sendable (_ path: String?, _ limit: Duration) async throws -> DoctorFacts = { _, _ in
        throw CommandFailure("this program was built without store plugins")
    }
    /// Tries what only a failover would use.
    var makeTrials: @Sendable (DoctorFacts) async -> TrialFacts? = { _ in nil }
    /// Writes a file atomically, readable only by its owner.
    package var writeFile: @Sendable (_ path: String, _ text: String) throws -> Void = { path, _ in
        throw CommandFailure("cannot write \(path)")
    }

    /// The environment that commands use. Tests set their own.
    @TaskLocal package static var current: CommandEnvironment = .live

    /// Writes a message. Data goes through `write`, which adds no cluster's name to the commands in it.
    func writeLine(_ line: String = "") { write(subject.named(line) + "\n") }

    /// Runs code that reads files or secrets on a thread of its own, because other clusters may be asked meanwhile.
    func aside<Value: Sendable>(_ work: @escaping @Sendable () throws -> Value) async throws -> Value {
        try await blocking { try Self.$current.withValue(self, operation: work) }
    }

    /// The value of an environment variable; nil if it is empty.
    func nonEmptyVariable(_ name: String) -> String? { variable(name).flatMap { $0.isEmpty ? nil : $0 } }

    /// Throws if there is no file at this path.
    func requireFile(_ path: String) throws {
        guard fileExists(path) else { throw CommandFailure("cannot read \(path): no such file") }
    }

    /// The file that the user named, or else patronictl's if it exists.
    func usualFile(_ option: String?) throws -> String? {
        if let given = try configurationFile(option) { return given }
        let usual = nonEmptyVariable("HOME").map { "\($0)/.config/patroni/patronictl.yaml" }
        return usual.flatMap { fileExists($0) ? $0 : nil }
    }

    /// The configuration file that an option names, or else an environment variable. Throws if it does not exist.
    func configurationFile(_ option: String?) throws -> String? {
        let path = option ?? nonEmptyVariable("MATRIARCH_CONFIG_FILE") ?? nonEmptyVariable("PATRONICTL_CONFIG_FILE")
        if let path { try requireFile(path) }
        return path
    }
}

/// A cluster's store, open for a command.
struct OpenedStore: Sendable {
    var store: any CoordinationStore
    /// The name of the store's section in the configuration.
    var section: String
    var scope: String
    var root: String
}

/// An error to show to the user. The program exits with `status`.
package struct CommandFailure: Error, Hashable, Sendable, CustomStringConvertible {
    package var description: String
    /// 1: the command failed or was refused; 2: it was called with wrong arguments.
    package var status: Int32

    static let noLeader = CommandFailure("the cluster has no leader; try again when it has one")

    package init(_ description: String, status: Int32 = 1) {
        self.description = description
        self.status = status
    }
}
