import ClusterModel
import HighAvailability

extension PeerStatus {
    /// Reads the answer of the member that was asked. Another member may have its address by now, and what that one says
    /// of itself is no vote of this member, and no proof that its server accepts no writes.
    ///
    /// Old releases of Patroni do not give their name.
    init(of name: String, answer document: JSONObject, from url: String, askedAt: Instant) throws(PeerError) {
        if let given = document["patroni"]?["name"], let other = given.string, other != name {
            throw .badAnswer("\(url) responds as the member \(given.excerpt)")
        }
        self = .read(name: name, document: document, askedAt: askedAt)
    }
}
