import AgentConfiguration
package import ArgumentParser
import ClusterModel
import ClusterReports
import HighAvailability

/// `matriarch show-config`: the dynamic configuration.
package struct ShowConfigCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "show-config",
        abstract: "Show the dynamic configuration, which all members share.",
        discussion: "Settings in a member's own configuration file are not shown.")

    @OptionGroup var cluster: ClusterOptions

    @Option(name: .shortAndLong, help: "Output format: yaml or json.")
    var format = DocumentFormat.yaml

    package init() {}

    package func run() async throws {
        try await cluster.withAccess { access in
            let report = try await access.report()
            let document = JSONValue.object(try await access.dynamicConfiguration(report))
            if Mask.isIn(document) {
                CommandEnvironment.current.complain(
                    "warning: some values are masked. The real ones need the right to make changes through the API, or access to the store"
                )
            }
            CommandEnvironment.current.write(
                format == .json ? document.serializedPretty() + "\n" : YAMLText.write(document))
        }
    }
}

/// `matriarch edit-config`: changes the dynamic configuration.
package struct EditConfigCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "edit-config",
        abstract: "Change the dynamic configuration, which all members share.",
        discussion: """
            Without options it opens $EDITOR. The command shows the difference and asks before it writes. If the \
            configuration has changed in the meantime, nothing is overwritten, except with --replace.

            Invalid values are refused; `matriarch settings NAME` shows the allowed values. Unknown settings are \
            stored, because scripts may keep their own settings there. With -s, an unknown setting requires --force.

            Examples:
              matriarch edit-config -c /etc/matriarch.yml -s ttl=10 -s loop_wait=2
              matriarch edit-config -c /etc/matriarch.yml -p max_connections=200
              matriarch edit-config -c /etc/matriarch.yml -s maximum_lag_on_failover=null
              matriarch edit-config -c /etc/matriarch.yml --replace new.yml --force
            """)

    @OptionGroup var cluster: ClusterOptions

    @Option(
        name: [.customShort("s"), .customLong("set")],
        help: ArgumentHelp(
            "Set a value. Separate nested keys with dots; null removes the key.",
            valueName: "key=value"))
    var values: [String] = []

    @Option(
        name: [.customShort("p"), .customLong("pg")],
        help: ArgumentHelp(
            "Set a PostgreSQL parameter; short for -s postgresql.parameters.KEY=VALUE.", valueName: "key=value"))
    var parameters: [String] = []

    @Option(
        name: .customLong("apply"),
        help: ArgumentHelp("Merge a YAML file (- for standard input) into the configuration.", valueName: "file"))
    var apply: String?

    @Option(
        name: .customLong("replace"),
        help: ArgumentHelp("Replace the configuration with a YAML file (- for standard input).", valueName: "file"))
    var replace: String?

    @Flag(name: .shortAndLong, help: "Do not show the changes.")
    var quiet = false

    @Flag(help: "Do not ask for confirmation.")
    var force = false

    @Flag(help: "Only check and show the changes.")
    var dryRun = false

    package init() {}

    package func validate() throws {
        if replace != nil, apply != nil || !values.isEmpty || !parameters.isEmpty {
            throw ValidationError("--replace cannot be combined with --apply, --set or --pg")
        }
        if !force, !dryRun, apply == "-" || replace == "-" {
            throw ValidationError(
                "cannot ask for confirmation because standard input is the configuration: add --force")
        }
    }

    package func run() async throws {
        try await cluster.withAccess { try await run($0) }
    }

    private func run(_ access: ClusterAccess) async throws {
        let environment = CommandEnvironment.current
        let report = try await access.report()
        let before = try await access.dynamicConfiguration(report)
        let (after, isReplacement) = try checked(before, environment)
        let difference = LineDifference.unified(
            YAMLText.write(.object(before)), YAMLText.write(.object(after)))
        if difference.isEmpty {
            environment.writeLine("Not changed")
            return
        }
        if !quiet { environment.write(difference.joined(separator: "\n") + "\n") }
        await Self.warnOfOverrides(of: Self.patch(from: before, to: after), report, access)
        if dryRun { return environment.writeLine("Not applied, because of --dry-run") }
        if !force { try Prompt.confirm("Apply these changes?") }
        let answer = try await access.first(
            isReplacement ? "PUT" : "PATCH", of: report.leaderFirst, path: "/config",
            body: .object(isReplacement ? after : Self.patch(from: before, to: after)))
        switch answer.status {
        case 200: environment.writeLine("Configuration changed")
        case 409: throw CommandFailure("the configuration was changed in the meantime; check it and try again")
        default: throw CommandFailure(answer.refusal)
        }
    }

    /// A parameter that `ALTER SYSTEM` has set does not change on that member.
    private static func warnOfOverrides(of patch: JSONObject, _ report: ClusterReport, _ access: ClusterAccess) async {
        guard let changed = patch["postgresql"]?["parameters"]?.object?.keys.map({ $0.lowercased() }) else { return }
        for member in await access.api.withStatuses(report, path: "/patroni?details=true").members {
            for parameter in member.status?.details?.parameters ?? []
            where parameter.source == .alterSystem && changed.contains(parameter.name.lowercased()) {
                CommandEnvironment.current.complain(
                    "warning: \(member.name) keeps \(parameter.value ?? "its value") for \(parameter.name) until you run "
                        + "`ALTER SYSTEM RESET \(parameter.name)` and `SELECT pg_reload_conf()` there")
            }
        }
    }

    /// The new configuration without wrong values. Members check it too, but those that run Patroni do not.
    private func checked(_ before: JSONObject, _ environment: CommandEnvironment) throws -> (JSONObject, Bool) {
        var (after, isReplacement) = try change(before, environment)
        var judged = try Self.judge(from: before, to: after)
        while !judged.refusals.isEmpty, isEdited {
            for refusal in judged.refusals { environment.complain("error: \(refusal)") }
            try Prompt.confirm("Edit it again?")
            guard let text = try environment.edit(YAMLText.write(.object(after))) else { break }
            after = try mapping(text, "the edited configuration")
            isReplacement = before.merging(Self.patch(from: before, to: after)) != after
            judged = try Self.judge(from: before, to: after)
        }
        guard judged.refusals.isEmpty else {
            throw CommandFailure("nothing was changed:\n" + judged.refusals.joined(separator: "\n"))
        }
        for warning in judged.unfit + judged.warnings { environment.complain("warning: \(warning)") }
        let typed = values.map { $0.prefix { $0 != "=" }.trimmed }
        let isTyped = judged.warnings.contains { warning in
            typed.contains { $0 == warning.key || $0.hasPrefix(warning.key + ".") }
        }
        if isTyped, !force { throw CommandFailure("nothing was changed; add --force to store this anyway") }
        return (after, isReplacement)
    }

    private static func judge(from before: JSONObject, to after: JSONObject) throws -> ConfigurationChange {
        // Patroni may have stored a larger one, and accepts changes to it.
        if ConfigurationSize.admits(before), !ConfigurationSize.admits(after) {
            throw CommandFailure(ConfigurationSize.refusal)
        }
        return ConfigurationChange(from: before, to: after)
    }

    /// Whether the user writes the configuration in an editor.
    private var isEdited: Bool { replace == nil && apply == nil && values.isEmpty && parameters.isEmpty }

    private func mapping(_ text: String, _ source: String) throws -> JSONObject {
        guard let object = try CommandEnvironment.current.readYAML(text, source).object else {
            throw CommandFailure("\(source): the configuration must be a mapping of keys to values")
        }
        return object
    }

    private func change(_ before: JSONObject, _ environment: CommandEnvironment) throws -> (JSONObject, Bool) {
        if let replace {
            return (DefaultMode.keepingMode(of: before, in: try mapping(environment.readFile(replace), replace)), true)
        }
        var after = before
        if let apply { after = after.merging(try mapping(environment.readFile(apply), apply)) }
        for (option, prefix, texts) in [("--set", "", values), ("--pg", "postgresql.parameters.", parameters)] {
            for text in texts {
                guard let equals = text.firstIndex(of: "="), equals != text.startIndex else {
                    throw CommandFailure("\(option): '\(text)' is not key=value", status: 2)
                }
                // Swift replaces bytes that are not valid UTF-8 with this character.
                if text.unicodeScalars.contains("\u{FFFD}") {
                    throw CommandFailure(
                        "\(option): '\(text)' is not UTF-8: change the terminal's encoding, or use --apply with a file",
                        status: 2)
                }
                // A parameter's name may contain a dot itself (pg_stat_statements.max).
                let name = String(text[..<equals]).trimmed
                let path =
                    prefix.isEmpty
                    ? name.split(separator: ".").map(String.init) : ["postgresql", "parameters", name]
                let written = String(text[text.index(after: equals)...])
                // YAML would take a schedule such as `*/5 * * * *` for an alias.
                let value =
                    written.hasPrefix("*") ? .string(written) : try environment.readYAML(written, "\(option) \(name)")
                if value.isNull {
                    after = Self.removing(path[...], from: after)
                    continue
                }
                var patch = value
                for key in path.reversed() { patch = .object(JSONObject([(key: key, value: patch)])) }
                if let object = patch.object { after = after.merging(object) }
            }
        }
        if isEdited {
            guard let edited = try environment.edit(YAMLText.write(.object(before))) else { return (before, false) }
            after = try mapping(edited, "the edited configuration")
            // A patch cannot say that a key has no value, as in `slots: {backup: }`, because that removes it.
            return (after, before.merging(Self.patch(from: before, to: after)) != after)
        }
        return (after, false)
    }

    private static func removing(_ path: ArraySlice<String>, from object: JSONObject) -> JSONObject {
        guard let key = path.first else { return object }
        var result = object
        if path.count == 1 {
            result[key] = nil
        } else if let inner = object[key]?.object {
            result[key] = .object(removing(path.dropFirst(), from: inner))
        }
        return result
    }

    /// The merge patch that turns one document into the other: removed keys are null.
    static func patch(from before: JSONObject, to after: JSONObject) -> JSONObject {
        var patch = JSONObject()
        for key in before.keys where after[key] == nil { patch[key] = .null }
        for (key, value) in after.members where before[key] != value {
            if let left = before[key]?.object, let right = value.object {
                patch[key] = .object(self.patch(from: left, to: right))
            } else {
                patch[key] = value
            }
        }
        return patch
    }
}
