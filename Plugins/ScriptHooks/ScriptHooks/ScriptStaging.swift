import ChildProcesses
import ClusterModel
import ConfigurationTree
import PluginInterfaces

/// A section `bootstrap.NAME` with a `staging_command:`, which restores a backup beside the running cluster.
///
/// The section's `command` is never used for that. It was written for an empty host, and may write to the live data directory
/// whatever arguments it gets.
struct ScriptStaging: StagingMethod {
    static let key = "staging_command"

    let name: String
    let recovery: RestoredRecovery
    /// Nil if the section has no `command`.
    private let bootstrap: ScriptBootstrap?
    private let executable: String
    /// The arguments, with their placeholders.
    private let words: [String]

    private var path: String { "bootstrap.\(name).\(Self.key)" }

    /// - Parameter node: the value of `staging_command`.
    init(
        name: String, _ node: ConfigurationNode, recovery: RestoredRecovery, bootstrap: ScriptBootstrap?
    ) throws(ConfigurationComplaints) {
        func complaint(_ text: String) -> ConfigurationComplaints {
            ConfigurationComplaints([ConfigurationComplaint(at: node.mark, path: "bootstrap.\(name).\(Self.key)", text)]
            )
        }
        guard let line = ScriptArgument.text(node) else { throw complaint("expected a command line") }
        do throws(ShellWordsError) {
            (executable, words) = try ShellWords.command(line)
        } catch {
            throw complaint("cannot be split into words: \(error)")
        }
        self.name = name
        self.recovery = recovery
        self.bootstrap = bootstrap
    }

    func createDataDirectory(_ context: JobContext) async throws(PluginFailure) {
        guard let bootstrap else {
            throw PluginFailure("bootstrap.\(name).command is missing; set it to the command that the method runs")
        }
        try await bootstrap.createDataDirectory(context)
    }

    func check(_ order: StagingOrder) throws(PluginFailure) {
        func has(_ placeholder: String) -> Bool { words.contains { $0.contains("{\(placeholder)}") } }
        guard has("datadir") else {
            throw PluginFailure("\(path) must restore to {datadir}: the running cluster uses the data directory")
        }
        for live in [order.liveDataDirectory] + order.liveTablespaces
        where words.contains(where: { Self.mentions(live, in: $0) }) {
            throw PluginFailure(
                "\(path) contains \(live), which the running cluster uses: replace it with {datadir} or {tablespaces}")
        }
        if let live = order.liveTablespaces.first, !has("tablespaces") {
            throw PluginFailure(
                "\(path) would overwrite the tablespace \(live) of the running cluster: make it restore all tablespaces "
                    + "below {tablespaces}")
        }
        if order.backup != nil, !has("backup") {
            throw PluginFailure("\(path) has no {backup}, so a backup cannot be specified")
        }
    }

    /// Whether a word contains a directory or a path below it. The old side of a mapping, `OLD={tablespaces}/x`, does not count.
    private static func mentions(_ directory: String, in word: String) -> Bool {
        word.ranges(of: directory).contains { range in
            let rest = word[range.upperBound...]
            return rest.first.map { "/ '\";,".contains($0) } ?? true
        }
    }

    func stage(_ order: StagingOrder, _ context: JobContext) async throws(PluginFailure) {
        try check(order)
        let tail = LineTail()
        context.progress(JobProgress(step: "restoring a backup with \(executable)"))
        let end = await context.run(command(order, context)) { tail.add($0) }
        guard end.isSuccess else { throw PluginFailure("\(path): \(executable) \(end.explanation)\(tail.suffix)") }
    }

    /// An argument with a placeholder that has no value is left out, so that the tool uses its default.
    func command(_ order: StagingOrder, _ context: JobContext) -> PluginCommand {
        let values: [(name: String, value: String?)] = [
            ("datadir", context.dataDirectory), ("tablespaces", order.tablespaceDirectory), ("scope", context.scope),
            ("type", order.target?.kind), ("timeline", order.timeline?.description), ("backup", order.backup),
            ("target", order.target?.value),
        ]
        let arguments = words.compactMap { word -> String? in
            var word = word
            for (name, value) in values where word.contains("{\(name)}") {
                guard let value else { return nil }
                word.replace("{\(name)}", with: value)
            }
            return word
        }
        // Scripts often take their directory from PGDATA. pgBackRest prefers its variables to its configuration file, with which it
        // may restore pg_wal to the directory of the running cluster, and replace the files there.
        let environment = ["PGDATA": context.dataDirectory, "PGBACKREST_LINK_ALL": "n", "PGBACKREST_DELTA": "n"]
        return PluginCommand(executable, arguments, environment: environment)
    }
}
