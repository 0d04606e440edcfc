import ArgumentParser

/// The command line of the program `patroni`, read by the rules of Python's argparse. Pure.
package struct PatroniArguments: Hashable, Sendable {
    package enum Action: String, CaseIterable, Sendable {
        case agent = ""
        case help = "--help"
        case version = "--version"
        case validate = "--validate-config"
        case generate = "--generate-config"
        case generateSample = "--generate-sample-config"
    }

    package var action = Action.agent
    /// The configuration to read, or the file to generate.
    package var file: String?
    var dsn: String?
    var ignoresPorts = false
    var prints = false

    private static let flags = ["h": "--help", "i": "--ignore-listen-port", "p": "--print"]
    private static let options = Set(Action.allCases.dropFirst().map(\.rawValue) + flags.values + ["--dsn"])

    /// - Parameter words: the arguments, without the program's name.
    /// - Throws: a failure with status 2.
    static func parse(_ words: [String]) throws(CommandFailure) -> PatroniArguments {
        var result = PatroniArguments()
        var files: [String] = []
        var unknown: [String] = []
        var rest = words[...]
        while let word = rest.popFirst() {
            if word == "--" {
                files += rest
                break
            }
            guard isOption(word) else {
                files.append(word)
                continue
            }
            let parts = word.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
            let value = parts.dropFirst().first
            let names = try longNames(parts[0])
            if names.isEmpty { unknown.append(parts[0]) }
            for name in names {
                try result.take(name, value: value, rest: &rest)
                if result.action == .help || result.action == .version {
                    return PatroniArguments(action: result.action)
                }
            }
        }
        if let name = unknown.first { throw usage("unknown option \(name)") }
        if files.count > 1 { throw usage("more than one file is given") }
        // An entry point passes an empty word for a variable that is not set.
        result.file = files.first.flatMap { $0.isEmpty ? nil : $0 }
        return result
    }

    private mutating func take(_ name: String, value: String?, rest: inout ArraySlice<String>) throws(CommandFailure) {
        if name == "--dsn" {
            guard let text = value ?? rest.popFirst().flatMap({ Self.isOption($0) ? nil : $0 }) else {
                throw Self.usage("--dsn needs a connection string")
            }
            dsn = text
            return
        }
        if value != nil { throw Self.usage("\(name) takes no value") }
        if name == "--ignore-listen-port" { ignoresPorts = true }
        if name == "--print" { prints = true }
        guard let asked = Action(rawValue: name) else { return }
        guard [.agent, asked].contains(action) || [.help, .version].contains(asked) else {
            throw Self.usage("\(name) cannot be combined with \(action.rawValue)")
        }
        action = asked
    }

    private static func isOption(_ word: String) -> Bool { word.hasPrefix("-") && word != "-" }

    /// The options that a word stands for: a long one, which may be abbreviated, or several letters. Empty if it is unknown.
    private static func longNames(_ word: String) throws(CommandFailure) -> [String] {
        guard word.hasPrefix("--") else {
            let names = word.dropFirst().compactMap { flags[String($0)] }
            return names.count == word.count - 1 ? names : []
        }
        let names = options.filter { $0.hasPrefix(word) }.sorted()
        if names.count > 1 { throw usage("\(word) may mean \(names.joined(separator: " or "))") }
        return names
    }

    private static func usage(_ text: String) -> CommandFailure {
        CommandFailure("\(text); see `patroni --help`", status: 2)
    }
}

/// What a process's command line asks this program to do.
package enum ProgramCall: Hashable, Sendable {
    /// One of Matriarch's commands, with its name.
    case command([String])
    /// One of Patroni's options that do not start the agent.
    case patroni(PatroniArguments)
    case invalid(CommandFailure)

    /// - Parameter line: the program's name and its arguments.
    package init(_ line: [String]) {
        let words = Array(line.dropFirst())
        let isRun = words.first == "run"
        let isOtherCommand = CommandLineTool.operatorCommands.contains { $0._commandName == words.first }
        let isPatroni = Self.isNamedPatroni(line)
        let actions = [PatroniArguments.Action.validate, .generate, .generateSample].map(\.rawValue)
        let hasAction = !isOtherCommand && words.prefix { $0 != "--" }.contains(where: actions.contains)
        guard isPatroni || hasAction else {
            self = .command(words)
            return
        }
        do throws(CommandFailure) {
            let arguments = try PatroniArguments.parse(isRun && hasAction ? Array(words.dropFirst()) : words)
            let run = ["run"] + (arguments.file.map { ["--", $0] } ?? [])
            self = arguments.action == .agent ? .command(run) : .patroni(arguments)
        } catch {
            // The agent and PostgreSQL call this program for commands such as `wal push`, whatever its name is.
            self = isOtherCommand || isRun && !hasAction ? .command(words) : .invalid(error)
        }
    }

    package static func isNamedPatroni(_ line: [String]) -> Bool {
        line.first?.split(separator: "/").last == "patroni"
    }

    /// The arguments of `run`; nil if this is not the agent.
    package var agentArguments: [String]? {
        guard case .command(let words) = self, words.first == "run" else { return nil }
        return Array(words.dropFirst())
    }
}
