import PostgresControl
import Testing

@testable import AgentRuntime

struct RefusedLoginTests {
    @Test(arguments: [
        ("FATAL:  could not write init file", false),
        (#"FATAL:  Passwort-Authentifizierung für Benutzer »postgres« fehlgeschlagen"#, true),
    ])
    func `the error is quoted, and only a wrong password is called so`(error: String, isPassword: Bool) {
        var failure = PostgresError(.notAuthorized, "PostgreSQL at db:5432: \(error)")
        failure.isOfPassword = isPassword
        let remark = failure.refusedLogin(of: "postgres")
        #expect(remark.contains(error) && remark.contains("correct the password") == isPassword)
    }
}
