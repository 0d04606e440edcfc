import ClusterModel
import Testing

/// A zone in the keys of the store: Patroni's `site`, and the tag `zone`.
struct SiteTests {
    @Test(
        arguments: [
            (#"{"site":"east"}"#, "east", true), (#"{"tags":{"zone":"east"}}"#, "east", false),
            (#"{"site":"east","tags":{"zone":"rack 4"}}"#, "east", true), (#"{"site":[1]}"#, nil, false),
            (#"{"site":"","tags":{"zone":2}}"#, "2", false),
        ] as [(String, String?, Bool)])
    func `a member's key has its zone under either name`(text: String, zone: String?, knowsSite: Bool) {
        let member = Member.read(name: "pg1", value: Array(text.utf8), session: nil).member
        #expect(member.tags.zone == zone && member.knowsSite == knowsSite)
        let stored = member.storedValue()
        #expect(Tags(stored["tags"]?.object ?? [:]).zone == zone)
        #expect(stored["site"]?.string == (knowsSite ? zone : nil))
    }

    @Test func `the keys status and failover keep their sites`() {
        let status = #"{"optime":7,"current_site":"east"}"#
        #expect(ClusterStatus.read(Array(status.utf8)).status?.storedValue().serialized() == status)
        let request = #"{"leader":"pg1","site":"west"}"#
        #expect(FailoverRequest.read(Array(request.utf8)).request?.storedValue().serialized() == request)
        let named = #"{"leader":"pg1","member":"pg2","site":"west"}"#
        #expect(FailoverRequest.read(Array(named.utf8)).request == FailoverRequest(leader: "pg1", candidate: "pg2"))
    }
}
