import ClusterModel

/// Something that a failover, a rewind, a new copy or a restore would need, and that has not worked when it was tried.
///
/// It is only reported. No rule reads it.
package struct FailedTrial: Hashable, Sendable {
    /// What has failed, and what that would cause.
    package var text: String
    package var remedy: String
    /// The other member that took part.
    package var peer: String?

    /// How many a member reports.
    package static let most = 20

    package init(_ text: String, remedy: String, peer: String? = nil) {
        self.text = String(text.prefix(700)).printable
        self.remedy = String(remedy.prefix(700)).printable
        self.peer = peer
    }

    /// Reads another member's report.
    static func all(in json: JSONValue?) -> [FailedTrial] {
        (json?.array ?? []).prefix(most).compactMap { entry in
            guard let text = entry["text"]?.string, let remedy = entry["remedy"]?.string else { return nil }
            return FailedTrial(text, remedy: remedy, peer: entry["peer"]?.string)
        }
    }

    var json: JSONValue {
        ["text": .string(text), "remedy": .string(remedy), "peer": peer.map(JSONValue.string) ?? .null]
    }
}
