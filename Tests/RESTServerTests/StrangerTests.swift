import ClusterModel
import ConfigurationTree
import HighAvailability
import Logging
import Synchronization
import Testing

@testable import RESTServer

/// What a host that does not belong to the cluster can do and read.
struct StrangerTests {
    private static let stranger = "192.0.2.99"
    private let agent = FakeAgent(Sample.primary())

    private func ask(
        _ method: String, _ target: String, from client: String = stranger, authorization: String? = nil,
        _ change: (inout RESTSettings) -> Void = { _ in }
    ) async -> RESTAnswer {
        var settings = RESTSettings(listenHost: "", listenPort: 0)
        change(&settings)
        let access = await AccessControl.make(settings) { _ in [] }.control
        var handler = RequestHandler(
            control: agent, access: { access }, logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
        handler.now = { Sample.now }
        let parts = target.split(separator: "?")
        var request = RESTRequest(
            method: method, path: String(parts[0]), query: QueryItems(parts.count > 1 ? parts[1] : ""),
            authorization: authorization, contentLength: nil, hasContentLength: false, clientAddress: client,
            isTLS: false, hasClientCertificate: { false }, readBody: { _ throws(BodyProblem) in [] })
        request.serverAddress = "192.0.2.1"
        return await handler.answer(request)
    }

    @Test(arguments: [
        "PATCH /config", "PUT /config", "POST /failover", "POST /switchover", "POST /restart", "POST /reload",
        "POST /reinitialize", "POST /upgrade-agent", "PUT /store/migration", "POST /restore", "POST /remove-member",
        "GET /decisions", "GET /callbacks", "GET /ui",
    ])
    func `by default it is refused, and told what admits it`(line: String) async throws {
        let words = line.split(separator: " ").map(String.init)
        let answer = await ask(words[0], words[1])
        let text = try #require(answer.bodyText)
        #expect(DefaultAccess.isRefusal(status: answer.status, body: text))
        #expect(text.contains(Self.stranger) && text.contains("restapi.allowlist"))
        #expect(await ask(words[0], words[1]) { $0.allowlist = ["0.0.0.0/0"] }.status != 403)
    }

    @Test(arguments: ["127.0.0.1", "::1", "::ffff:127.0.0.1", "192.0.2.1", "10.0.0.3", "198.51.100.7", "198.51.100.8"])
    func `this host, the members and the partner site are admitted`(client: String) async {
        agent.change { $0.view?.configuration?["partner"] = ["urls": ["http://198.51.100.7:8008"]] }
        agent.change { $0.view?.configuration?["standby_cluster"] = ["host": "198.51.100.8"] }
        #expect(await ask("POST", "/restart", from: client).status == 200)
    }

    @Test func `a placeholder for the password admits no other host`() async {
        func protect(_ settings: inout RESTSettings) {
            (settings.username, settings.password, settings.isPasswordPlaceholder) = ("u", Secret("p"), true)
        }
        #expect(await ask("POST", "/restart", authorization: "Basic dTpw", protect).status == 403)
        #expect(await ask("POST", "/restart", from: "10.0.0.3", protect).status == 401)
        #expect(await ask("POST", "/restart", from: "10.0.0.3", authorization: "Basic dTpw", protect).status == 200)
    }

    @Test(arguments: [true, false])
    func `the members' own routes and this host stay open, also without the store`(hasStore: Bool) async {
        if !hasStore { agent.change { $0.view = nil } }
        for path in ["/failsafe", "/turn-away", "/wakeup"] { #expect(await ask("POST", path).status != 403) }
        #expect(await ask("POST", "/restart", from: "127.0.0.1").status == 200)
        #expect(await ask("POST", "/restart").status == 403)
    }

    @Test(arguments: [
        "/", "/primary", "/patroni", "/patroni?details=true", "/cluster", "/config", "/history", "/metrics",
        "/targets",
    ])
    func `no open route shows it a secret`(target: String) async throws {
        let pending: JSONObject = ["citus.node_conninfo": ["old_value": "", "new_value": "password=planted"]]
        agent.change {
            $0.view?.configuration?["postgresql"] = ["parameters": ["archive_command": "KEY=planted push %p"]]
            $0.view?.members[0].pendingRestart = true
            $0.view?.members[0].pendingRestartReason = pending
            $0.sample?.pendingRestart = pending
            $0.configurationRemarks = ["'planted' is not a number"]
        }
        agent.state.withLock { $0.freshView = $0.status.view }
        func protect(_ settings: inout RESTSettings) { (settings.username, settings.password) = ("u", Secret("p")) }
        let hasSecret = !["/history", "/metrics", "/targets"].contains(target)
        for (answer, isShown) in [
            (await ask("GET", target), false), (await ask("GET", target, from: "10.0.0.3"), hasSecret),
            (await ask("GET", target, from: "10.0.0.3", protect), false),
            (await ask("GET", target, authorization: "Basic dTpw", protect), hasSecret),
        ] {
            #expect(answer.status == 200)
            #expect(try #require(answer.bodyText).contains("planted") == isShown)
        }
    }
}
