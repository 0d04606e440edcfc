package import ClusterModel

/// Who an answer says it is from. Addresses are reused, so an answer counts only for the member and the cluster that it names.
///
/// What an answer does not say contradicts nothing: old releases of Patroni give no name in their status, and only Matriarch
/// gives one with a failsafe grant.
package struct Responder: Hashable, Sendable {
    package static let nameHeader = "matriarch-name"
    package static let scopeHeader = "matriarch-scope"

    package let name: String?
    package let scope: String?

    package init(name: String?, scope: String?) {
        self.name = name
        self.scope = scope
    }

    /// Reads a status document of Matriarch or Patroni.
    package init(document: JSONValue) {
        self.init(name: document["patroni"]?["name"]?.string, scope: document["patroni"]?["scope"]?.string)
    }

    /// Why the answer is not from this member of this cluster; nil if nothing says so.
    package func mismatch(withName wanted: String, scope ours: String) -> String? {
        if let scope, Self.isOtherScope(scope, than: ours) {
            return "a member of the cluster \(JSONValue.string(scope).excerpt) responds at its address"
        }
        guard let name, name != wanted else { return nil }
        return "the member \(JSONValue.string(name).excerpt) responds at its address"
    }

    /// The scope ends a path in the store, which members can divide differently between `namespace` and `scope`.
    static func isOtherScope(_ theirs: String, than ours: String) -> Bool {
        guard let theirs = theirs.split(separator: "/").last, let ours = ours.split(separator: "/").last else {
            return false
        }
        return theirs != ours
    }

    /// A name or a scope as the value of an HTTP header. Such values are compared without being decoded.
    package static func headerValue(_ text: String) -> String {
        PercentEncoding.encode(text.utf8) { $0 > 0x20 && $0 < 0x7F && $0 != UInt8(ascii: "%") }
    }
}

extension World {
    /// Why a status is not that of the member that was asked; nil if it is.
    func mismatch(in status: PeerStatus) -> String? {
        let responder = Responder(name: status.otherName, scope: status.scope)
        if let why = responder.mismatch(withName: status.name, scope: identity.scope) { return why }
        // Clusters in different stores can have the same scope and the same names.
        return hasDataOfOtherCluster(status) ? "the agent at its address has the data of another cluster" : nil
    }

    /// Whether a status is from an agent of another cluster, whatever its name.
    func isOfOtherCluster(_ status: PeerStatus) -> Bool {
        hasDataOfOtherCluster(status) || Responder.isOtherScope(status.scope ?? "", than: identity.scope)
    }

    /// This member's own data is no measure before the cluster is registered, and the view may be older than a new registration.
    private func hasDataOfOtherCluster(_ status: PeerStatus) -> Bool {
        guard let theirs = status.systemIdentifier, let registered = view?.systemIdentifier else { return false }
        return theirs != registered && theirs != systemIdentifier
    }

    /// A failsafe grant from Patroni names nobody. It does not count while the status at that address
    /// is another agent's.
    func verified(_ answer: GrantAnswer, from name: String) -> GrantAnswer {
        peers.occupants[name].flatMap(mismatch(in:)).map(GrantAnswer.silent) ?? answer
    }
}
