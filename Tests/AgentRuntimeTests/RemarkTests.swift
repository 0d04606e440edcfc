import ClusterModel
import PostgresControl
import Testing

@testable import AgentRuntime

/// What the agent tells operators, and when it has nothing to tell.
struct RemarkTests {
    private static let now = Instant(nanoseconds: 1_000_000_000_000)

    @Test func `an archive that could not be looked at yet is not missing`() {
        var look = ArchiveInspection()
        look.begin(at: Self.now)
        look.end(nil, at: Self.now)
        #expect(look.report(at: Self.now).look == 0)
        #expect(look.isDue(at: Self.now))
        look.begin(at: Self.now)
        look.end(ArchiveReport(), at: Self.now)
        #expect(look.report(at: Self.now).look == 1)
    }

    @Test func `an archive that took its time before may take it again`() {
        var look = ArchiveInspection()
        look.begin(at: Self.now)
        #expect(look.report(at: Self.now + .seconds(30)).failure == nil)
        #expect(look.report(at: Self.now + .seconds(50)).failure == "it does not answer")
        look.end(ArchiveReport(), at: Self.now + .seconds(60))
        let next = Self.now + .seconds(660)
        #expect(!look.isDue(at: next - .seconds(1)) && look.isDue(at: next))
        look.begin(at: next)
        #expect(look.report(at: next + .seconds(100)).failure == nil)
        #expect(look.report(at: next + .seconds(200)).failure == "it does not answer")
    }

    @Test func `only settings that PostgreSQL did not start with are told of`() {
        var layout = PostgresLayout(dataDirectory: "/d", stateDirectory: "/s", clusterName: "c", memberName: "m")
        layout.parameters = [ServerSetting("ssl_cert_file", "new.crt")]
        let pending: JSONObject = ["shared_buffers": ["old_value": "16MB", "new_value": "1TB"]]
        var last = LastStart()
        #expect(last.remark(pending: pending, layout) == nil)
        last.record = LastStart.Record(settings: [ServerSetting("ssl_cert_file", "new.crt")], version: 15, server: "1")
        // It waits for a restart, but has not failed.
        #expect(last.remark(pending: pending, layout) == nil)
        last.record?.failure = "no memory"
        #expect(last.remark(pending: pending, layout)?.contains("shared_buffers 16MB->1TB. ") == true)
        // Corrected since.
        #expect(last.remark(pending: nil, layout) == nil)
        last.record?.settings = [ServerSetting("ssl_cert_file", "old.crt")]
        #expect(last.remark(pending: nil, layout)?.contains("ssl_cert_file old.crt->new.crt. ") == true)
    }

    @Test func `a wrong password is no missing rule`() {
        let missing = "PostgreSQL at 127.0.0.1:5432: FATAL: no pg_hba.conf entry for host \"127.0.0.1\""
        #expect(PostgresError(.notAuthorized, missing).isLockout)
        #expect(!PostgresError(.notAuthorized, "FATAL: password authentication failed").isLockout)
        #expect(!PostgresError(.file, "cannot write /data/pg_hba.conf").isLockout)
    }
}
