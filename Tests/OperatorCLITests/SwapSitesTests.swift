import ClusterModel
import HighAvailability
import Testing

@testable import OperatorCLI

/// What `swap-sites` sends to the two leaders, and what it does with their responses.
struct SwapSitesTests {
    private static let (east, west) = ("http://10.1.0.1:8008", "http://10.2.0.1:8008")
    private static let arguments = ["swap-sites", "--force", "--url", east, "--partner-url", west]

    /// - Parameter roles: for each site, its leader's role at each request, of which the last stays.
    private func sites(_ roles: [String: [String]]) -> FakeCluster {
        let fake = FakeCluster()
        for (base, roles) in roles {
            let scope = base == Self.east ? "east" : "west"
            var site = SiteReport(scope: scope, urls: [base])
            site.servers = ServiceURL(base).flatMap { HostAddress($0.address.host + ":5432") }.map { [$0] } ?? []
            site.slot = "dr"
            let status: JSONValue = [
                "role": "primary", "state": "running",
                "x_matriarch": ["site": site.json, "partner": ["text": "", "healthy": true]],
            ]
            fake.answer(
                "GET \(base)/cluster",
                roles.map {
                    #"{"scope":"\#(scope)","members":[{"name":"\#(scope)1","role":"\#($0)","api_url":"\#(base)"}]}"#
                })
            for path in ["/patroni", "/patroni?site=true"] { fake.answer("GET \(base)\(path)", status.serialized()) }
            fake.answer("GET \(base)/config", "{}")
            fake.answer("PATCH \(base)/config", "{}")
        }
        return fake
    }

    private func siteChanges(_ fake: FakeCluster) -> [String] { fake.changes.filter { $0.contains("standby_cluster") } }

    @Test func `it demotes one site, and promotes the other with a slot for the first`() async {
        let fake = sites([Self.east: ["leader"], Self.west: ["standby_leader"]])
        #expect(await fake.run(Self.arguments + ["--dry-run"]) == 0, "\(fake.complaints)")
        #expect(fake.output.contains("Stop the primary east1") && siteChanges(fake).isEmpty)
        #expect(await fake.run(Self.arguments) == 0, "\(fake.complaints)")
        #expect(
            siteChanges(fake) == [
                #"PATCH \#(Self.east)/config {"standby_cluster":{"host":"10.2.0.1","port":"5432","primary_slot_name":"site_east"},"partner":{"accept":"nothing"}}"#,
                #"PATCH \#(Self.west)/config {"slots":{"site_east":{"type":"physical","cluster_type":"primary"}},"standby_cluster":null,"partner":{"accept":"nothing"}}"#,
            ])
    }

    @Test(arguments: [("standby_leader", 1), ("leader", 0)])
    func `a second run does only what is left`(role: String, changes: Int) async {
        let fake = sites([Self.east: ["standby_leader"], Self.west: [role]])
        #expect(await fake.run(Self.arguments) == 0, "\(fake.complaints)")
        #expect(siteChanges(fake).count == changes && siteChanges(fake).allSatisfy { $0.contains(Self.west) })
    }

    @Test func `nothing stops if the other site refuses the credentials`() async {
        let fake = sites([Self.east: ["leader"], Self.west: ["standby_leader"]])
        fake.answer("PATCH \(Self.west)/config", status: 401, "not authenticated")
        #expect(await fake.run(Self.arguments) == 1)
        #expect(siteChanges(fake).isEmpty && fake.complaints.contains("not authenticated"))
    }

    @Test func `two primary sites are refused`() async {
        let fake = sites([Self.east: ["leader"], Self.west: ["leader"]])
        #expect(await fake.run(Self.arguments) == 1)
        #expect(fake.changes.isEmpty)
    }
}

struct SiteDoctorTests {
    private func findings(primary: JSONObject, standby: JSONObject) -> [String] {
        [(primary, standby), (standby, primary)].map { own, theirs in
            var store = StoreFacts(section: "etcd3")
            store.partner = PartnerFacts(own: own, theirs: theirs)
            return DoctorRules.partner(store).map(\.text).joined(separator: "\n")
        }
    }

    @Test func `the default number of locks is that of the version`() {
        var store = StoreFacts(section: "etcd3")
        let standby: JSONObject = [
            "standby_cluster": ["host": "east1"], "postgresql": ["parameters": ["max_locks_per_transaction": 64]],
        ]
        store.partner = PartnerFacts(own: standby, theirs: [:])
        #expect(!DoctorRules.partner(store, version: 18).contains { $0.text.contains("max_locks") })
        #expect(DoctorRules.partner(store, version: 19).contains { $0.text.contains("and 128 at the primary site") })
    }

    @Test func `both sites report what keeps the standby site from taking over`() {
        let primary: JSONObject = ["slots": ["dr": .null], "postgresql": ["parameters": ["max_connections": 300]]]
        var standby = primary
        standby["standby_cluster"] = ["host": "east1", "primary_slot_name": "dr"]
        #expect(findings(primary: primary, standby: standby) == ["", ""])
        #expect(findings(primary: [:], standby: standby).allSatisfy { $0.contains("slot dr is not a permanent slot") })
        for text in findings(primary: primary, standby: ["standby_cluster": ["host": "east1"]]) {
            #expect(text.contains("has no replication slot") && text.contains("max_connections is 100 at the standby"))
        }
    }

    @Test(arguments: [
        (["10.1.0.1", "10.2.0.1", "10.3.0.1"], []), (["10.1.0.1", "10.1.0.9", "10.2.0.1"], ["east"]),
        (["10.1.0.1", "10.1.0.2", "10.2.0.1", "10.2.0.2"], ["east", "west"]),
        (["10.7.0.1", "10.7.0.2", "10.7.0.3"], []),
        (["10.1.0.1"], []),
    ])
    func `a zone with half of the store's servers`(servers: [String], zones: [String]) {
        var facts = ZoneFacts()
        facts.addresses = ["east": ["10.1.0.1", "10.1.0.2"], "west": ["10.2.0.1"]]
        facts.storeAddresses = servers.map { [$0] }
        let found = DoctorRules.storeZones(facts).map(\.text)
        #expect(found.count == zones.count && zip(found, zones).allSatisfy { $0.contains("are in zone \($1)") })
    }

    @Test func `a network that two zones share tells nothing`() {
        var facts = ZoneFacts()
        facts.addresses = ["east": ["10.0.0.1"], "west": ["10.0.0.2"]]
        facts.storeAddresses = [["10.0.0.1"], ["10.0.0.12"], ["10.0.0.13"]]
        #expect(DoctorRules.storeZones(facts).isEmpty)
    }
}
