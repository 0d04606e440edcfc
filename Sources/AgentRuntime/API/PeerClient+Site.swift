import ClusterModel
import HighAvailability
import PeerClient
import SystemServices

extension PeerClient {
    /// Asks a member of another site about itself and its site.
    func site(at url: String, within limit: Duration) async -> SiteAnswer {
        let askedAt = SystemClock.now()
        switch await call(method: "GET", base: url, path: "/patroni?site=true", within: limit) {
        case .failure(let error):
            return .none(error.description.contains(url) ? error.description : "\(url): \(error)")
        case .success(let answer):
            guard let document = (try? JSONValue.parse(answer.body))?.object,
                let name = document["patroni"]?["name"]?.string,
                let site = SiteReport(json: document[Member.ownField]?["site"])
            else { return .none("\(url) runs Patroni, or has not read its store yet") }
            return .member(PeerStatus.read(name: name, document: document, askedAt: askedAt), site)
        }
    }
}
