import Testing

@testable import AgentRuntime
@testable import PostgresControl

struct FailingSamplesTests {
    @Test func `a query that keeps failing is reported once, until it succeeds`() {
        var samples = FailingSamples()
        let denied = PostgresError(.notAuthorized, "permission denied for view pg_file_settings", sqlState: "42501")
        let warnings = (1...5).map { _ in samples.note(denied) }
        #expect(warnings.map { $0 != nil } == [false, false, true, false, false])
        #expect(samples.complaint?.contains("pg_file_settings") == true)
        _ = samples.note(nil)
        for kind in [PostgresError.Kind.unreachable, .timedOut, .notAccepting, .notAuthorized] {
            _ = samples.note(PostgresError(kind, "no session"))
        }
        var refused = PostgresError(.notAuthorized, "password authentication failed", sqlState: "28P01")
        refused.isOfLogin = true
        for _ in 1...5 { _ = samples.note(refused) }
        #expect(samples.complaint == nil)
    }
}
