import PostgresControl
import Testing

@testable import AgentRuntime

struct RefusedLoginTests {
    @Test(arguments: [
        ("FATAL:  could not write init file", false),
        (#"FATAL:  password authentication failed for user "postgres""#, true),
    ])
    func `the error is quoted, and only a wrong password is called so`(error: String, isPassword: Bool) {
        let remark = PostgresError(.notAuthorized, "PostgreSQL at db:5432: \(error)").refusedLogin(of: "postgres")
        #expect(remark.contains(error) && remark.contains("correct the password") == isPassword)
    }
}
