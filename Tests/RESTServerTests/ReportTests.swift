import ClusterModel
import HighAvailability
import Logging
import Synchronization
import Testing

@testable import RESTServer

/// What the agent writes is what the commands read.
struct ReportTests {
    private let agent = FakeAgent(Sample.primary())

    private func ask(_ method: String, _ path: String, _ query: QueryItems = [:]) async -> JSONValue? {
        var settings = RESTSettings(listenHost: "", listenPort: 0)
        settings.allowlist = ["10.0.0.7"]
        let access = await AccessControl.make(settings) { _ in [] }.control
        var handler = RequestHandler(
            control: agent, access: { access }, logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
        handler.now = { Sample.now }
        let answer = await handler.answer(
            RESTRequest(
                method: method, path: path, query: query, hasContentLength: false, clientAddress: "10.0.0.7",
                isTLS: true,
                hasClientCertificate: { true }, readBody: { _ throws(BodyProblem) in [] },
                certificateName: { "CN=ops" },
                operatorName: "ann", reason: "new\nkernel"))
        guard case .text(let text) = answer.body else { return nil }
        return try? JSONValue.parse(text)
    }

    @Test func `a member's report has what its agent knows`() async throws {
        let since = WallTime(seconds: 1_767_225_600)
        let status = agent.state.withLock { state in
            state.status.health.stall = .init(reason: "slow", since: since, lasted: .seconds(9), isExceeded: true)
            (state.status.job, state.status.configurationRemarks) = ("reload", ["a remark"])
            (state.status.lackOfRoom, state.status.storeSilentSince) = ("no room", Sample.now - .seconds(3))
            return state.status
        }
        let report = MemberReport(try #require(await ask("GET", "/patroni", ["details": "true"])?.object))
        #expect(report.position == status.sample?.position && report.role == .primary && report.state == .running)
        #expect(report.serverStart == status.sample?.postmasterStartTime && report.release == matriarchVersion)
        #expect(report.health.stall?.reason == "slow" && report.health.stall?.isExceeded == true)
        #expect(report.job == "reload" && report.configurationWarnings == ["a remark"])
        #expect(report.storageWarnings == ["no room"] && report.details?.storeSilence == .seconds(3))
    }

    @Test(
        arguments: [
            ("", [], 0), ("pg2", ["sync"], 0), ("old_name", ["async"], 1), ("ANY 2 (pg2, pg3)", ["quorum"], 1),
            ("2 (pg2, pg3)", ["potential"], 2), ("*", [], 1), ("*", ["sync", "potential"], 0),
        ] as [(String, [String], Int64)])
    func `a primary reports how many synchronous standbys it lacks`(names: String, states: [String], lacking: Int64)
        async
    {
        agent.state.withLock { state in
            state.status.sample?.synchronousNames = names
            state.status.sample?.senders = states.map { .init(applicationName: "pg2", syncState: $0) }
        }
        let details = await ask("GET", "/patroni", ["details": "true"])?["details"]
        #expect(details?["lacking_standbys"]?.integer == lacking)

        agent.state.withLock { $0.status.sample?.isInRecovery = true }
        let ofStandby = await ask("GET", "/patroni", ["details": "true"])?["details"]
        #expect(ofStandby?["lacking_standbys"]?.integer == 0)
    }

    @Test func `without the store, a cluster's report is the last one and says so`() async throws {
        let fresh = try #require(await ask("GET", "/cluster", ["outdated": "true"]).flatMap(ClusterReport.init))
        agent.state.withLock { $0.freshView = nil }
        #expect(await ask("GET", "/cluster") == nil)
        let last = try #require(await ask("GET", "/cluster", ["outdated": "true"]).flatMap(ClusterReport.init))
        #expect(last.isOutdated && !fresh.isOutdated)
        #expect(last.members.map(\.name) == agent.status().view?.members.map(\.name).sorted())
        #expect(last.leader?.name == agent.status().view?.leader?.name)
    }

    @Test func `a change leaves one line with its sender, reason and result`() async {
        _ = await ask("GET", "/config")
        _ = await ask("POST", "/restart")
        let kept = agent.state.withLock { $0.kept }
        #expect(kept.count == 1 && kept.first?.line.contains("\n") == false)
        #expect(
            kept.first?.facts.map(\.value) == [
                "POST /restart", "CN=ops", "ann", "10.0.0.7", #"new\nkernel"#, "done", 200,
            ])
    }
}
