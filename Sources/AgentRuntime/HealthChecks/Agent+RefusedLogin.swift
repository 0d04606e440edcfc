import HighAvailability
import Logging
import PostgresControl

/// Why `pg_hba.conf` does not let the agent log in to its own server.
struct Lockout: Hashable, Sendable {
    var reason: String
    /// Whether the agent has no session left in which it still sees the server.
    var isBlind: Bool
}

extension Agent {
    /// Logs in again when the access rules may have changed, because they do not affect a session that is already open.
    ///
    /// Otherwise a missing rule would be noticed only at the next restart of PostgreSQL.
    func checkAccess() async {
        do throws(PostgresError) {
            try await PostgresOperations(layout: inForce.layout, logger: logger).logIn(within: .seconds(5))
            note(lockout: nil)
        } catch {
            // Another failure says nothing about the rules.
            if error.isLockout { note(lockout: Lockout(reason: error.description, isBlind: lockout?.isBlind ?? false)) }
        }
    }

    func note(lockout new: Lockout?) {
        let isNews = new != nil && lockout == nil
        lockout = new
        let text = new.map { lockout in
            "pg_hba.conf: no rule lets the agent log in, so it "
                + (lockout.isBlind ? "does not see PostgreSQL" : "will not see PostgreSQL after the next restart")
                + ". Add one for \(inForce.layout.superuser.user), to postgresql.pg_hba if that is set: \(lockout.reason)"
        }
        remarks.set(text.map { [$0] } ?? [], of: .lockout)
        if isNews, let text { logger.warning("\(text)") }
    }
}

extension PostgresError {
    /// Whether the reason is no password, but a rule that is missing or rejects the login.
    var isLockout: Bool { kind == .notAuthorized && message.contains("pg_hba.conf") }

    /// The remark about a login that has failed. Any fatal error can do that, such as a full disk, so the error is quoted.
    func refusedLogin(of user: String) -> String {
        let quote = String(message.firstRange(of: "FATAL").map { message[$0.lowerBound...] } ?? message[...]).prefix(
            300)
        guard isOfPassword else { return "PostgreSQL refuses the agent's login: \(quote)" }
        return
            "postgresql.authentication.superuser: PostgreSQL refuses the login of \(user); correct the password in this "
            + "member's file and run `matriarch reload` (\(quote))"
    }
}
