/// A store's response to a write without a password or token. The write has a condition that is never true, so it tests
/// the permission and changes nothing.
package enum AnonymousWrite: Hashable, Sendable {
    case permitted
    case denied
    /// The connection failed, as it does if the server requires a client certificate.
    case disconnected(String)
    case unknown(String)

    /// What `doctor` reports about access to a cluster's keys.
    ///
    /// - Parameters:
    ///   - keys: the keys and their store, for the message.
    ///   - hasCertificate: whether this member has a client certificate.
    ///   - attempt: sends the write, with or without that certificate.
    package static func finding(
        keys: String, remedy: String, hasCertificate: Bool, attempt: (_ showsCertificate: Bool) async -> AnonymousWrite
    ) async -> StoreFinding {
        var response = await attempt(false)
        if case .disconnected = response, hasCertificate {
            response = await attempt(true)
            if response == .permitted {
                return StoreFinding(.fine, "only clients with a trusted certificate can change \(keys)")
            }
        }
        switch response {
        case .permitted: return .openToAll(keys, remedy: remedy)
        case .denied: return StoreFinding(.fine, "unauthenticated clients cannot change \(keys)")
        case .disconnected(let why), .unknown(let why):
            return StoreFinding(.warning, "cannot check who can change \(keys): \(why)", remedy: "run doctor again")
        }
    }
}

extension StoreFinding {
    /// The warning about keys that every client can write.
    package static func openToAll(_ keys: String, remedy: String) -> StoreFinding {
        StoreFinding(
            .warning,
            "every client of the store can change \(keys), and can therefore run commands as postgres on all members",
            remedy: remedy + "; docs/tasks/security.md has the steps in an order that locks no member out")
    }
}
