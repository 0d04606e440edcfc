/// What a client that may not change the cluster gets in place of a value that can hold a secret.
///
/// A value is masked whole, because nothing tells which part of a command or of a script's output is the secret.
package enum Mask {
    package static let text = "******"
    private static let value = JSONValue.string(text)
    /// In place of a message.
    private static let message = JSONValue.string("\(text) (shown only to clients that may make changes)")
    /// The `restore_command` of a site that was replaced, by which commands recognize that.
    package static let idleCommand = "false # this site was replaced by its partner"

    // MARK: - The dynamic configuration

    /// The settings whose values are texts, and are known to be names, addresses, paths or times.
    private static let harmlessSettings: Set = [
        "preferred_zone", "slots.*.database", "slots.*.plugin", "ignore_slots", "standby_cluster.host",
        "standby_cluster.port", "standby_cluster.primary_slot_name", "standby_cluster.recovery_min_apply_delay",
        "standby_cluster.create_replica_methods", "standby_cluster.application_name", "partner.urls", "backup.schedule",
        "backup.jobs.*.schedule",
        "postgresql.create_replica_methods", "postgresql.custom_conf", "postgresql.config_base_name",
        "postgresql.krbsrvname",
    ]

    /// The configuration without commands, connection strings, methods' options and the texts of unknown settings.
    package static func configuration(_ document: JSONObject) -> JSONObject {
        document.replacingScalars { path, scalar in isShown(scalar, at: path) ? scalar : value }
    }

    private static func isShown(_ scalar: JSONValue, at path: [String]) -> Bool {
        guard let name = path.last, scalar.bool == nil, !scalar.isNull, scalar.string != idleCommand else {
            return true
        }
        // A URL with a login.
        if scalar.string?.contains("@") == true { return false }
        // The agents' own record has the sections of `standby_cluster` that the site has used or is about to use.
        if path.starts(with: ["partner", "pending"]) {
            return isShown(scalar, at: ["standby_cluster"] + path.dropFirst(2))
        }
        if path.starts(with: ["partner", "state"]) {
            return !path.contains("standby_cluster") || isShown(scalar, at: Array(path.dropFirst(2)))
        }
        let section = path.count > 1 && path[0] == "postgresql" ? path[1] : ""
        if section.hasPrefix("parameters") || section == "recovery_conf" {
            return isShown(parameter: path.dropFirst(2).joined(separator: "."), scalar)
        }
        // Some methods of authentication have a password among their options, and a comment can have anything.
        if section.hasPrefix("pg_hba") || section.hasPrefix("pg_ident") { return !soundsSecret(option: scalar.string) }
        guard let row = SettingsTable.row(around: path.joined(separator: ".")) else {
            return scalar.string == nil && !soundsSecret(name)
        }
        switch row.kind {
        case .flag, .number, .seconds, .duration, .size, .word: return true
        case .secret: return false
        case .text, .list, .lines, .options, .mapping:
            return harmlessSettings.contains(row.key) || scalar.string == nil && !soundsSecret(name)
        }
    }

    /// PostgreSQL's own parameters with secrets are its commands and `primary_conninfo`. An extension may have any.
    package static func isShown(parameter: String, _ scalar: JSONValue) -> Bool {
        let name = parameter.lowercased()
        if scalar.flag != nil { return true }
        if name.contains(".") { return scalar.lenientInteger != nil && !soundsSecret(name) }
        if name.hasSuffix("_command") || name.hasSuffix("conninfo") { return false }
        // The name may be a misspelling of those, so only words and their lists are shown.
        let words = scalar.string?.replacing(", ", with: ",") ?? ""
        return name == "log_line_prefix" || !words.contains { $0.isWhitespace || $0 == "=" }
    }

    private static func soundsSecret(_ name: String) -> Bool {
        ["pass", "secret", "token", "key", "pin"].contains(where: name.lowercased().contains)
    }

    private static func soundsSecret(option line: String?) -> Bool {
        guard let line = line?.lowercased() else { return false }
        return line.contains("#") || line.contains("=") && (line.contains("passw") || line.contains("secret"))
    }

    /// The settings that have the mask for their value or for one of their lines, because somebody has stored what was shown.
    package static func paths(in document: JSONObject) -> [[String]] {
        document.members.flatMap { key, inner -> [[String]] in
            if let object = inner.object { return paths(in: object).map { [key] + $0 } }
            return isIn(inner) ? [[key]] : []
        }
    }

    /// Whether anything in this value is masked.
    package static func isIn(_ json: JSONValue) -> Bool {
        json == value || (json.array ?? json.object?.members.map(\.value) ?? []).contains(where: isIn)
    }

    // MARK: - Reports

    /// The fields of Matriarch's own part of a report that can quote a setting or the output of a program.
    private static let quotingFields: Set = [
        "configuration_warnings", "storage_warnings", "warnings", "reason", "stays", "result",
        "failure", "failed_trials", "step", "trouble", "store_refusal",
    ]

    /// The document of `GET /patroni` or `GET /cluster` without those texts, and without the values that wait for a restart.
    package static func report(_ document: JSONObject) -> JSONObject {
        document.replacingScalars { path, scalar in
            guard scalar.string != nil else { return scalar }
            if let start = path.firstIndex(of: "pending_restart_reason"), start + 1 < path.count {
                return isShown(parameter: path[start + 1], scalar) ? scalar : value
            }
            let own = path.drop { $0 != Member.ownField && $0 != "details" }
            if own.last == "refused_switchover", let why = scalar.string { return .string(withoutOutput(why)) }
            let isName = ["peer", "member"].contains(path.last)
            return !isName && own.contains(where: quotingFields.contains) ? message : scalar
        }
    }

    /// The other members pass a leader's refusal on. The output of a hook follows the first colon.
    private static func withoutOutput(_ refusal: String) -> String {
        guard let hook = ["pre_switchover", "hold_clients"].compactMap({ refusal.firstRange(of: $0) }).first,
            let colon = refusal[hook.upperBound...].firstIndex(of: ":")
        else { return refusal }
        return "\(refusal[..<colon]); its output is in the leader's log"
    }
}

extension JSONObject {
    /// - Parameter replace: gets the keys that lead to a value. The elements of a list have the list's.
    fileprivate func replacingScalars(at path: [String] = [], _ replace: ([String], JSONValue) -> JSONValue)
        -> JSONObject
    {
        func replaced(_ json: JSONValue, at path: [String]) -> JSONValue {
            if let object = json.object { return .object(object.replacingScalars(at: path, replace)) }
            if let list = json.array { return .array(list.map { replaced($0, at: path) }) }
            return replace(path, json)
        }
        return JSONObject(members.map { ($0.key, replaced($0.value, at: path + [$0.key])) })
    }
}
