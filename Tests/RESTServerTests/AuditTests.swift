import ClusterModel
import HighAvailability
import Logging
import Synchronization
import Testing

@testable import RESTServer

/// What a member records of requests.
struct AuditTests {
    private let agent = FakeAgent(Sample.primary())
    private let log = Recorder()
    private let handler: RequestHandler

    init() async {
        let access = await AccessControl.make(RESTSettings(listenHost: "", listenPort: 0)) { _ in [] }.control
        var handler = RequestHandler(
            control: agent, access: { access }, logger: Logger(label: "test") { [log] _ in log })
        handler.now = { Sample.now }
        self.handler = handler
    }

    private var kept: [Decision] { agent.state.withLock { $0.kept } }

    @discardableResult
    private func ask(_ method: String, _ path: String, _ body: JSONValue, from client: String = "127.0.0.1") async
        -> Int
    {
        let bytes = Array(body.serialized().utf8)
        return await handler.answer(
            RESTRequest(
                method: method, path: path, query: [:], contentLength: bytes.count, hasContentLength: true,
                clientAddress: client, isTLS: false, hasClientCertificate: { false },
                readBody: { _ throws(BodyProblem) in bytes }, operatorName: "ann")
        ).status
    }

    @Test func `a change of the configuration has the values that the agent has replaced`() async {
        agent.state.withLock {
            $0.answer = OperatorAnswer(.done, "", document: ["ttl": 20])
            $0.answer.changes = SettingChanges(from: ["ttl": 17], to: ["ttl": 20])
        }
        await ask("PATCH", "/config", ["ttl": 20])
        #expect(kept.map { $0["changes"] } == [["ttl": ["old": 17, "new": 20]]])
    }

    @Test func `a refusal does not quote a secret`() async {
        agent.state.withLock { $0.answer = OperatorAnswer(.notProcessable, "'send hunter2' is wrong") }
        await ask("PATCH", "/config", ["backup": ["command": "send hunter2"]])
        await ask("PUT", "/store/migration", ["id": "hunter2"])
        #expect(kept.first?["wanted"] == ["backup.command": ["new": "******"]])
        #expect(log.lines.count == 2 && !(log.lines + kept.map(\.line)).contains { $0.contains("hunter2") })
    }

    @Test func `a restore names its target`() async {
        await ask("POST", "/restore", ["action": "reserve", "id": "r1", "above": 3, "target": "noon"])
        #expect(["operator", "action", "target"].map { kept.first?[$0] } == ["ann", "reserve", "noon"])
    }

    @Test func `removed backups are recorded with who removed them`() async {
        #expect(await ask("POST", "/expired-backups", ExpiredBackups(names: ["b1", "b2"], walFiles: 7).body) == 200)
        #expect(await ask("POST", "/expired-backups", ["backups": []]) == 400)
        #expect(await ask("POST", "/expired-backups", ["backups": ["b3"]], from: "203.0.113.9") == 403)
        #expect(kept.map(\.rule) == ["backup.expired", "operator.request", "operator.request"])
        #expect(kept.first?.text == "removed the backups b1, b2, and 7 WAL files" && kept.first?["operator"] == "ann")
        #expect(await ask("POST", "/expired-backups", ExpiredBackups(names: [], walFiles: 9).body) == 200)
        #expect(kept.last?.text == "removed 9 WAL files that no backup needs")
    }

    @Test func `a stranger cannot fill the record, which says so`() async {
        for _ in 1...50 { await ask("POST", "/restart", [:], from: "203.0.113.9") }
        #expect(kept.count == RefusalAllowance.daily && log.lines.count == 50)
        #expect(kept.last?.text.contains("only in the log") == true)
        let allowance = RefusalAllowance()
        for _ in 1...50 { _ = allowance.take(at: Sample.now) }
        #expect(allowance.take(at: Sample.now + .seconds(86_400)) == RefusalAllowance.daily - 1)
    }
}
