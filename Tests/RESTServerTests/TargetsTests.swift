import ClusterModel
import HighAvailability
import Synchronization
import Testing

@testable import RESTServer

/// What Prometheus needs besides Patroni's metrics.
@Suite struct TargetsTests {
    let agent = FakeAgent(Sample.replica())
    let handler: RequestHandler

    init() async {
        let access = await AccessControl.make(RESTSettings(listenHost: "", listenPort: 0)) { _ in [] }.control
        handler = RequestHandler(control: agent, access: { access }, logger: silentLogger)
    }

    private func ask() async -> RESTAnswer {
        await handler.answer(
            RESTRequest(
                method: "GET", path: "/targets", query: QueryItems(""), authorization: nil, contentLength: nil,
                hasContentLength: false, clientAddress: "127.0.0.1", isTLS: false, hasClientCertificate: { false },
                readBody: { _ throws(BodyProblem) in [] }, wantsFresh: false))
    }

    private func groups() async throws -> [JSONValue] {
        let answer = await ask()
        #expect(answer.status == 200 && answer.contentType == "application/json")
        return try #require(try JSONValue.parse(answer.bodyText ?? "").array)
    }

    private func addresses() async throws -> [String] {
        try await groups().compactMap { $0["targets"]?.array?.first?.string }
    }

    private func show(_ view: ClusterView?) {
        agent.state.withLock { ($0.freshView, $0.status.view) = (view, view) }
    }

    @Test func `a target has only the address, the scheme and the names`() async throws {
        var view = Sample.view()
        view.members = [Member(name: "pg1", state: .running), Member(name: "pg2", state: .running)]
        view.members[0].apiURL = "https://user:secret@[fd00::1]:8008/patroni"
        show(view)
        let labels: JSONValue = ["scope": "demo", "__scheme__": "https", "__meta_matriarch_name": "pg1"]
        #expect(try await groups() == [["targets": ["[fd00::1]:8008"], "labels": labels]])
    }

    @Test func `a missing member stays until it is removed`() async throws {
        var view = Sample.view()
        let time = WallTime(seconds: 1)
        let roster = Roster().updated(members: view.members, lastSeen: [:], at: time)
        view.members.removeAll { $0.name == "pg3" }
        view.status?.roster = roster
        show(view)
        #expect(try await addresses() == ["10.0.0.1:8008", "10.0.0.2:8008", "10.0.0.3:8008"])
        let rest = roster.updated(members: view.members, lastSeen: [:], removing: ["pg3"], at: time)
        view.status?.roster = rest
        show(view)
        #expect(try await addresses() == ["10.0.0.1:8008", "10.0.0.2:8008"])
    }

    @Test func `a member with two names is one target`() async throws {
        var view = Sample.view()
        view.members[0].apiURL = "http://10.0.0.2:8008/patroni"
        show(view)
        #expect(try await addresses() == ["10.0.0.1:8008", "10.0.0.2:8008"])
    }

    @Test(arguments: [false, true])
    func `without the store's keys, the last ones count, and else it fails`(isEmptied: Bool) async throws {
        let empty = isEmptied ? ClusterView(revision: StoreRevision(number: 1), requestedAt: Sample.now) : nil
        show(empty)
        #expect(await ask().status == 502)
        agent.change { $0.view = Sample.view() }
        #expect(try await addresses().count == 3)
        show(empty)
        #expect(try await addresses().count == 3)
    }

    @Test func `the metrics show a refusal of the store`() {
        var status = Sample.primary()
        let line = "\nmatriarch_store_refuses{scope=\"demo\",name=\"pg1\"} "
        #expect(MetricsDocument.make(status: status, now: Sample.now).contains(line + "0\n"))
        status.storeRefusal = "not authorized"
        #expect(MetricsDocument.make(status: status, now: Sample.now).contains(line + "1\n"))
    }
}
