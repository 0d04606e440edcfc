package import ClusterModel
import ConfigurationTree
import HighAvailability

/// A change of the dynamic configuration, judged before it is stored.
///
/// Only what the change brings counts. A wrong value that is there already must not keep anyone from, say, a pause.
package struct ConfigurationChange: Sendable {
    /// One complaint.
    package struct Finding: Hashable, Sendable, CustomStringConvertible {
        /// The setting's name, with dots.
        package var key: String
        /// What is wrong, and what is allowed.
        package var message: String

        package var description: String { key.isEmpty ? message : "\(key): \(message)" }
    }

    static let masked =
        "has the mask \(Mask.text) in place of its value; the real one is shown to clients that may make changes"

    /// Wrong values.
    package let wrong: [Finding]
    /// Times that are possible, but not together, or longer than any lease. They are stored, and members adjust them.
    package let unfit: [Finding]
    /// Names that mean nothing here. They are stored all the same, because scripts keep their own settings there.
    package let warnings: [Finding]

    /// Why the change must not be stored; empty if it may.
    package var refusals: [String] { wrong.map(\.description) }

    package init(from old: JSONObject, to new: JSONObject) {
        let before = Judgement(old)
        let after = Judgement(new)
        func added(_ part: (Judgement) -> [Finding]) -> [Finding] {
            let known = Set(part(before))
            return part(after).filter { !known.contains($0) }
        }
        wrong = added(\.wrong)
        unfit = added(\.unfit)
        warnings = added(\.warnings)
    }
}

extension ConfigurationChange {
    /// The parameters of PostgreSQL that a change sets anew, for all roles. Only the installed server can judge them.
    package static func parameters(from old: JSONObject?, to new: JSONObject) -> [PostgresParameter] {
        let mark = SourceMark(source: "config")
        var found: [PostgresParameter] = []
        for key in ["parameters", "parameters_primary", "parameters_replica", "parameters_standby_leader"] {
            let known = old?["postgresql"]?[key]?.object ?? [:]
            for (name, value) in new["postgresql"]?[key]?.object?.members ?? [] {
                guard known[name] != value, !value.isNull, !ControlledParameters.isControlled(name),
                    let text = PostgresValue.text(of: ConfigurationNode(value, at: mark))
                else { continue }
                found.append(PostgresParameter(name: name, value: text))
            }
        }
        return found
    }
}

private struct Judgement {
    var wrong: [ConfigurationChange.Finding] = []
    var unfit: [ConfigurationChange.Finding] = []
    var warnings: [ConfigurationChange.Finding] = []

    init(_ document: JSONObject) {
        let (settings, complaints) = DynamicSettings.decodeStrictly(document)
        wrong = Mask.paths(in: document).map {
            .init(key: $0.joined(separator: "."), message: ConfigurationChange.masked)
        }
        for complaint in complaints {
            let finding = ConfigurationChange.Finding(key: complaint.path, message: complaint.message)
            if complaint.severity == .error { wrong.append(finding) } else { warnings.append(finding) }
        }
        let (_, controlled) = ControlledParameters.make(
            scope: "", postgresql: PostgresSettings(), dynamic: settings.postgresqlNode)
        for complaint in controlled {
            let isIgnored = ControlledParameters.isDerived(
                complaint.path.split(separator: ".").last.map(String.init) ?? "")
            // What is used instead does not matter here.
            let message = isIgnored ? complaint.message : String(complaint.message.prefix { $0 != ";" })
            let finding = ConfigurationChange.Finding(key: complaint.path, message: message)
            if isIgnored { warnings.append(finding) } else { wrong.append(finding) }
        }
        let ttl = settings.ttl
        let loopWait = settings.loopWait
        let retryTimeout = settings.retryTimeout
        for (key, value) in [("ttl", ttl), ("loop_wait", loopWait), ("retry_timeout", retryTimeout)] {
            let row = SettingsTable.known(key)
            if let least = row.least, value < least {
                wrong.append(.init(key: key, message: "'\(value)' is not \(row.allowed)"))
            }
        }
        let isPossible = !wrong.contains { ["ttl", "loop_wait", "retry_timeout"].contains($0.key) }
        let longest = LeaseDeadlines.longestLifetime.components.seconds
        if isPossible, ttl > longest {
            unfit.append(
                .init(
                    key: "ttl",
                    message: "\(ttl) seconds is above \(longest), the longest lease that is possible, so members use "
                        + "\(longest); the unit of ttl is seconds"))
        } else if isPossible, loopWait + 2 * retryTimeout > ttl {
            let third = max(1, ttl / 3)
            unfit.append(
                .init(
                    key: "ttl",
                    message: "loop_wait \(loopWait) + 2 * retry_timeout \(retryTimeout) exceeds ttl \(ttl), so members "
                        + "use shorter times; set them together, for example ttl \(max(ttl, 3)), loop_wait \(third) and "
                        + "retry_timeout \(third)"))
        }
    }
}
