extension PostgresError {
    /// Whether the server has rejected the role, its credentials or its address, and not failed for another reason.
    package var isRefusedLogin: Bool {
        guard kind == .notAuthorized else { return false }
        // Without a code from the server, libpq itself has given up: it lacks a password, or rejects the certificate.
        return sqlState.map { $0.hasPrefix("28") || $0 == "42501" } ?? true
    }

    /// Whether the same request may well succeed in a moment: after a conflict with recovery, a lack of connections, or a
    /// concurrent change of a database.
    package var isTemporary: Bool {
        sqlState.map { state in ["40", "53", "55", "57", "3D"].contains(where: state.hasPrefix) } ?? false
    }

    /// The message without the server's address, which differs between the members.
    package var reason: String {
        // The local server is tried under each of its names.
        var rest = message.split(separator: "; PostgreSQL at ").last ?? ""
        if message.hasPrefix("PostgreSQL at "), let end = rest.firstRange(of: ": ") { rest = rest[end.upperBound...] }
        // libpq repeats the message for each address, and for each attempt with and without TLS.
        let attempts = rest.split(separator: "connection to server ").map { attempt in
            (attempt.firstRange(of: " failed: ").map { attempt[$0.upperBound...] } ?? attempt).trimmed
        }
        var seen: Set<Substring> = []
        return attempts.filter { seen.insert($0).inserted }.joined(separator: "; ").replacing("FATAL:  ", with: "")
    }
}
