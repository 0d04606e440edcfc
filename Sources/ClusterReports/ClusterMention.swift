/// The options that make a command in a message act on the message's cluster, in whichever shell it is pasted.
package struct ClusterMention: Hashable, Sendable {
    /// The value of `--cluster`.
    package var name: String?
    /// What else selects the cluster, for the commands that ask its members.
    package var remoteOptions: [String]
    /// The same for the commands that work on a member's host.
    package var localOptions: [String]

    /// The commands that take the options `-c`, `--url` and `--dcs-url`.
    package static let remoteCommands: Set = [
        "list", "topology", "explain", "history", "callbacks", "wait", "plan switchover", "plan failover",
        "plan restart", "what-if", "switchover", "failover", "pause", "resume", "restart", "reload", "reinit", "flush",
        "swap-sites", "demote-cluster", "promote-cluster", "remove-member", "show-config", "edit-config", "dsn",
        "store migrate",
    ]
    /// Those that take only `-c`.
    package static let localCommands: Set = [
        "doctor", "validate", "store backup", "store restore", "upgrade agent", "upgrade rehearse", "upgrade run",
        "upgrade replica", "upgrade undo", "backup create", "backup list", "backup verify", "backup expire",
        "backup rehearse", "restore", "restore start", "restore undo", "restore status", "restore cancel", "diverged",
        "diverged list", "diverged show", "diverged remove",
    ]

    package init(name: String?, remoteOptions: [String] = [], localOptions: [String] = []) {
        self.name = name
        self.remoteOptions = remoteOptions
        self.localOptions = localOptions
    }

    /// The text with the options behind the name of each command. A command that selects a cluster already stays as it is.
    package func added(to text: String) -> String { added(to: text, after: " \n`(") }

    /// The same for a line of the log. Its facts, and the output of scripts, are other people's text.
    package func added(toLogged line: String) -> String {
        let message = line.prefix(upTo: line.firstRange(of: " [")?.lowerBound ?? line.endIndex)
        return added(to: String(message), after: "`") + line[message.endIndex...]
    }

    /// - Parameter openings: what may precede a command.
    private func added(to text: String, after openings: String) -> String {
        let program = "matriarch "
        var parts = text.split(separator: program, omittingEmptySubsequences: false).map(String.init)
        for index in parts.indices.dropFirst() where openings.contains(parts[index - 1].last ?? " ") {
            parts[index] = completed(parts[index])
        }
        return parts.joined(separator: program)
    }

    /// - Parameter text: what follows the program's name.
    private func completed(_ text: String) -> String {
        let words = text.prefix { $0.isLowercase || $0 == "-" || $0 == " " }.split(separator: " ")
        let names = [2, 1].map { words.prefix($0).joined(separator: " ") }
        let known = Self.remoteCommands.union(Self.localCommands)
        guard let command = names.first(where: { known.contains($0) && text.hasPrefix($0) }) else { return text }
        let rest = text.dropFirst(command.count)
        let arguments = rest.prefix { $0 != "`" && $0 != "\n" }.split(separator: " ")
        let isLocal = Self.localCommands.contains(command)
        let hasFile = isLocal && arguments.first.map { $0 == "FILE" || $0.contains("/") || $0.hasSuffix("ml") } == true
        let isOfAll = command == "list" && arguments.first == "--all"
        if hasFile || isOfAll || arguments.contains(where: { $0 == "-c" || $0.hasPrefix("--cluster") }) { return text }
        let option = name.map { $0.hasPrefix("-") ? ["--cluster=" + $0] : ["--cluster", $0] } ?? []
        return command + (option + (isLocal ? localOptions : remoteOptions)).map { " " + $0.shellWord }.joined() + rest
    }
}

extension ClusterFinding {
    /// The same with commands that name the cluster.
    package func naming(_ cluster: ClusterMention) -> ClusterFinding {
        var finding = self
        finding.text = cluster.added(to: text)
        finding.remedy = remedy.map(cluster.added(to:))
        return finding
    }
}
