import ClusterReports
import ConfigurationTree
import Synchronization

/// The cluster that a command works on, so that the commands in its messages can name it.
final class CommandSubject: Sendable {
    /// How the user has selected the cluster.
    struct Selection: Hashable, Sendable {
        /// The name that was given, or else the cluster's scope. Nil if the file or a member has yet to tell it.
        var name: String?
        var file: String?
        /// The options that would select the same cluster without a name and without environment variables.
        var options: [String] = []
        /// Whether the user has typed them, so that the next command needs them too.
        var isTyped = false
        /// Whether the file is that of an agent on this host.
        var isLocal = false
    }

    private enum State {
        case none, several
        case one(Selection)
    }

    private let state = Mutex(State.none)

    /// Only the first selection counts: it is the user's.
    func select(_ selection: Selection) {
        state.withLock { if case .none = $0 { $0 = .one(selection) } }
    }

    func learn(scope: String?) {
        state.withLock { state in
            guard case .one(var selection) = state, selection.name == nil else { return }
            selection.name = scope
            state = .one(selection)
        }
    }

    /// From now on a message may be about another cluster, so its commands stay as they are.
    func withdraw() { state.withLock { $0 = .several } }

    var mention: ClusterMention {
        guard case .one(let selection) = state.withLock({ $0 }) else { return ClusterMention(name: nil) }
        let directory = NamedClusters()
        let listed = selection.file.flatMap(directory.cluster)
        let name =
            selection.name ?? listed
            ?? (try? CommandEnvironment.current.readConfiguration(selection.file))?["scope"]?.scalarText
        if let listed, listed == name, let file = selection.file, selection.options == ["-c", file],
            directory.namesake(of: file)?.isSame != false
        {
            return ClusterMention(name: name)
        }
        // The directory's cluster of that name may be another one.
        let isTaken = name.map(directory.has) == true
        let options = selection.isTyped || isTaken ? selection.options : []
        return ClusterMention(
            name: name, remoteOptions: options,
            localOptions: selection.isLocal || isTaken ? Array(options.prefix(options.first == "-c" ? 2 : 0)) : [])
    }

    /// The text with commands that name the cluster.
    func named(_ text: String) -> String { text.contains("matriarch ") ? mention.added(to: text) : text }

    /// Runs a part of a command that is about a cluster of its own.
    static func separately<Result>(_ body: () async throws -> Result) async throws -> Result {
        var environment = CommandEnvironment.current
        environment.subject = CommandSubject()
        return try await CommandEnvironment.$current.withValue(environment) { [environment] in
            do {
                return try await body()
            } catch let failure as CommandFailure {
                throw CommandFailure(environment.subject.named(failure.description), status: failure.status)
            }
        }
    }
}
