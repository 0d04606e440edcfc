package import ClusterModel

/// How two dynamic configurations differ. The values are masked as in `GET /config`, so all of it may be logged.
package struct SettingChanges: Hashable, Sendable {
    package struct Change: Hashable, Sendable {
        /// The setting's name, with dots.
        package var name: String
        /// Nil if the setting is absent.
        package var old: JSONValue?
        package var new: JSONValue?
    }

    /// The limits for one value and for all changes in a decision, in bytes.
    private static let longestValue = 400
    private static let longestFact = 3000

    package var all: [Change]

    package init(from old: JSONObject, to new: JSONObject) {
        let shown = (JSONValue.object(Mask.configuration(old)), JSONValue.object(Mask.configuration(new)))
        all = Self.changes((.object(old), .object(new)), shown: shown, at: [])
    }

    /// Whether a secret may have changed. A message about such a change may quote it.
    package var isMasked: Bool { all.contains { Mask.isIn([$0.old ?? .null, $0.new ?? .null]) } }

    /// The changes as one fact, and a second one with the number of those that do not fit.
    package func facts(named name: String = "changes") -> [Fact] {
        var object = JSONObject()
        var size = 0
        for change in all {
            var values = JSONObject()
            values["old"] = change.old.map(Self.shortened)
            values["new"] = change.new.map(Self.shortened)
            size += change.name.utf8.count + JSONValue.object(values).serialized().utf8.count
            if size > Self.longestFact { break }
            object[change.name] = .object(values)
        }
        let omitted = all.count - object.members.count
        return (object.isEmpty ? [] : [Fact(name, .object(object))])
            + (omitted > 0 ? [Fact("settings_omitted", number: omitted)] : [])
    }

    /// Compares the real values, because one secret may have replaced another.
    private static func changes(_ real: (JSONValue?, JSONValue?), shown: (JSONValue?, JSONValue?), at path: [String])
        -> [Change]
    {
        if real.0 == real.1 { return [] }
        let sides = [real.0, real.1].compactMap(\.self)
        if sides.allSatisfy({ $0.object != nil }) {
            let keys = Set(sides.flatMap { $0.object?.members.map(\.key) ?? [] })
            return keys.sorted().flatMap { key in
                changes((real.0?[key], real.1?[key]), shown: (shown.0?[key], shown.1?[key]), at: path + [key])
            }
        }
        let name = String(decoding: path.joined(separator: ".").utf8.prefix(100), as: UTF8.self)
        guard let old = real.0?.array, let new = real.1?.array, max(old.count, new.count) > 3 else {
            return [Change(name: name, old: shown.0, new: shown.1)]
        }
        // Of a long list such as pg_hba, only the lines that differ.
        let before = zip(old, new).prefix { $0 == $1 }.count
        let after = zip(old.dropFirst(before).reversed(), new.dropFirst(before).reversed()).prefix { $0 == $1 }.count
        func middle(_ list: JSONValue?) -> JSONValue {
            let lines = Array((list?.array ?? []).dropFirst(before).dropLast(after))
            return .array((before > 0 ? ["..."] : []) + lines + (after > 0 ? ["..."] : []))
        }
        return [Change(name: name, old: middle(shown.0), new: middle(shown.1))]
    }

    private static func shortened(_ value: JSONValue) -> JSONValue {
        let text = (value.string ?? value.serialized()).utf8
        return text.count <= longestValue
            ? value : .string(String(decoding: text.prefix(longestValue), as: UTF8.self) + "...")
    }
}
