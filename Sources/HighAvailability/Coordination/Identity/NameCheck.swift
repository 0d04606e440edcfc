package import ClusterModel

/// Whether another member runs under our name: its address in the store is asked once, before anything is done.
package struct NameCheck: Hashable, Sendable {
    private(set) var isRunning = false
    private(set) var isDone = false
    private(set) var isTaken = false
    /// Whether no agent has responded there, and this instance has had no key of its own yet. A key that appears later is not
    /// that of a predecessor.
    private(set) var hasFoundVacated = false

    package init() {}

    /// Whether the status document from that address may be that of another agent with our name. One that names nobody may be.
    package static func mayBeNamesake(_ document: JSONValue, of own: MemberIdentity) -> Bool {
        if document[Member.ownField]?["instance"]?.string == own.instance, !own.instance.isEmpty { return false }
        return Responder(document: document).mismatch(withName: own.name, scope: own.scope) == nil
    }

    mutating func begin() {
        isRunning = true
    }

    mutating func end(isTaken: Bool) {
        isRunning = false
        isDone = true
        self.isTaken = isTaken
        hasFoundVacated = !isTaken
    }

    /// The store shows no other address under our name.
    mutating func skip() {
        isDone = true
        hasFoundVacated = false
    }

    /// The predecessor's keys were not moved. They are left to expire.
    mutating func forgetPredecessor() {
        hasFoundVacated = false
    }
}
