package import ClusterModel
package import ConfigurationTree

extension DynamicSettings {
    /// What a member makes of a document that is already in the store.
    package struct Admitted: Sendable {
        /// Their `document` is the stored one with good values in place of the wrong ones.
        package var settings: DynamicSettings
        /// For the log.
        package var complaints: [ConfigurationComplaint]
        /// Each wrong value with the reason and with what counts instead, for operators.
        package var remarks: [String]
    }

    /// Decodes a document that another program, or an older release, may have stored with wrong values.
    ///
    /// A wrong value costs only itself. In its place counts the last good value of this member, or else the row's
    /// `substitute`: the default, unless that would be unsafe (`synchronous_mode`).
    ///
    /// Members may remember different values. What must be the same on all of them therefore never depends on memory:
    /// - Whether the cluster is paused, may go on without the store (`failsafe_mode`), and lets `/sync` decide who may lead, is
    ///   read from the stored document alone (`ClusterMode`, `ClusterView.isPaused`), and a wrong value means the same to all.
    /// - The other values direct a member's own actions: its own lease, which its own guard enforces, the rhythm of its
    ///   looks, the standbys that it waits for while it leads. Others learn the results from the store, and how long a
    ///   failsafe grant lasts from the request.
    ///
    /// - Parameter last: the last good document of this member, which is also saved beside its data.
    package static func admit(_ document: JSONObject, last: JSONObject?, source: String) -> Admitted {
        var repair = Repair(source: source)
        var good = repair.unmasked(document, last)
        if decodeStrictly(good).complaints.containsError { good = repair.repaired(good, at: [], last) }
        var decoded = decode(.object(good), source: source)
        // Values may be good each by itself, but not together: a method and its name.
        for fallback in [last?["postgresql"], nil] where decoded.settings == nil {
            good["postgresql"] = fallback
            repair.note(
                ["postgresql"], decoded.complaints.filter { $0.severity == .error },
                fallback == nil ? "ignored" : "the last valid section stays in effect")
            decoded = decode(.object(good), source: source)
        }
        return Admitted(
            settings: decoded.settings ?? DynamicSettings(), complaints: repair.complaints + decoded.complaints,
            remarks: repair.remarks)
    }
}

/// Replaces the wrong values of a document.
private struct Repair {
    let source: String
    var complaints: [ConfigurationComplaint] = []
    var remarks: [String] = []

    mutating func note(_ path: [String], _ problems: [ConfigurationComplaint], _ consequence: String) {
        let why = problems.map(\.message).joined(separator: "; ") + (consequence.isEmpty ? "" : "; \(consequence)")
        let key = path.joined(separator: ".")
        remarks.append("\(key): \(why)")
        // The decoder complains itself of what is left in its place.
        if consequence.isEmpty { return }
        complaints.append(ConfigurationComplaint(at: SourceMark(source: source), path: key, why))
    }

    /// The mask is never applied: as a command, the shell would expand it.
    mutating func unmasked(_ document: JSONObject, _ last: JSONObject?) -> JSONObject {
        Mask.paths(in: document).reduce(document) { result, path in
            let former = path.reduce(last.map(JSONValue.object)) { $0?[$1] }.flatMap { Mask.isIn($0) ? nil : $0 }
            let problem = ConfigurationComplaint(at: SourceMark(source: source), path: "", ConfigurationChange.masked)
            note(path, [problem], former == nil ? "ignored" : "the last valid value stays in effect")
            let patch = path.reversed().reduce(former ?? .null) { .object(JSONObject([(key: $1, value: $0)])) }
            return result.merging(patch.object ?? [:])
        }
    }

    mutating func repaired(_ object: JSONObject, at path: [String], _ last: JSONObject?) -> JSONObject {
        var members: [(key: String, value: JSONValue)] = []
        for (key, value) in object.members {
            let place = path + [key]
            let problems = Self.problems(value, at: place)
            if problems.isEmpty {
                members.append((key, value))
            } else if Self.isDivisible(place), let inner = value.object {
                let known = last.map { $0[key]?.object ?? [:] }
                members.append((key, .object(repaired(inner, at: place, known))))
            } else {
                let (substitute, consequence) = substitute(for: value, at: place, last)
                if let substitute { members.append((key, substitute)) }
                note(place, problems, consequence)
            }
        }
        return JSONObject(members)
    }

    /// What counts in place of a wrong value, also in words. Nil means that the setting counts as absent.
    ///
    /// - Parameter last: the last good mapping around it; nil if none is known.
    private func substitute(for wrong: JSONValue, at path: [String], _ last: JSONObject?) -> (JSONValue?, String) {
        let row = SettingsTable.row(path.joined(separator: "."))
        let isRemembered = row?.isRemembered != false
        if isRemembered, let value = last?[path[path.count - 1]], Self.problems(value, at: path).isEmpty {
            let isShort = path.count == 1 && value.object == nil && value.array == nil
            return (
                value, "\(isShort ? row?.text(value) ?? value.serialized() : "the last valid value") stays in effect"
            )
        }
        // Left in its place, the decoder sees it: the slot stays reserved, and no backup is removed.
        if path.count == 2, Self.isSlots(path[0]) || path[0] == "backup" { return (wrong, "") }
        guard let row else { return (nil, "ignored") }
        if isRemembered, last != nil { return (nil, "the default\(named(row.standard, row)) stays in effect") }
        if row.substitute.isNull { return (nil, "ignored") }
        return (row.substitute, "using \(row.text(row.substitute))")
    }

    private func named(_ value: JSONValue, _ row: SettingRow) -> String { value.isNull ? "" : " " + row.text(value) }

    private static func problems(_ value: JSONValue, at path: [String]) -> [ConfigurationComplaint] {
        var document = value
        for key in path.reversed() { document = .object(JSONObject([(key: key, value: document)])) }
        return DynamicSettings.decodeStrictly(document.object ?? [:]).complaints.filter { $0.severity == .error }
    }

    /// Whether the entries of a mapping are settings of their own. The keys of `standby_cluster` belong together.
    private static func isDivisible(_ path: [String]) -> Bool {
        switch path.count {
        case 1: path[0] == "postgresql" || path[0] == "backup" || isSlots(path[0])
        case 2: path[0] == "postgresql" && path[1].hasPrefix("parameters")
        default: false
        }
    }

    private static func isSlots(_ key: String) -> Bool { SettingsTable.row(key)?.key == "slots" }
}
