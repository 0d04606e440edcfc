import CLibPQ
import ClusterModel
import Dispatch
import Glibc
import PluginInterfaces

extension PostgresConnection {
    // MARK: - Errors, which never contain a password

    nonisolated var place: String {
        let host = target.endpoint.host ?? "the default socket"
        return "PostgreSQL at \(host)\(host.hasPrefix("/") ? "/.s.PGSQL." : ":")\(target.endpoint.port)"
    }

    func lost(_ handle: OpaquePointer) -> PostgresError {
        let text = lastMessage(handle)
        close()
        return PostgresError(.connectionLost, "\(place): \(text)")
    }

    /// The server's messages may be in any language, so only their SQLSTATE counts.
    func connectionFailure(_ handle: OpaquePointer) -> PostgresError {
        let (plain, states) = Self.separateStates(in: String(cString: PQerrorMessage(handle)))
        let needsPassword = PQconnectionNeedsPassword(handle) == 1
        // libpq may try again without encryption, which pg_hba.conf may then refuse for a reason of its own.
        let state = states.first { $0 == "28P01" } ?? states.last
        let kind: PostgresError.Kind =
            switch state {
            case _ where needsPassword: .notAuthorized
            case "57P03", "53300": .notAccepting
            case nil: .unreachable
            default: .notAuthorized
            }
        let text = target.showsSQLState || plain.isEmpty ? lastMessage(handle) : plain
        var error = PostgresError(kind, "\(place): \(text)", sqlState: state)
        error.isOfLogin = true
        error.isOfPassword = needsPassword || state == "28P01"
        // libpq reports each address in a line of its own, and has no code for the cause.
        let attempts = String(cString: PQerrorMessage(handle)).split(separator: "\n").filter { $0.first != "\t" }
        error.isConnectionRefused = !attempts.isEmpty && attempts.allSatisfy { $0.hasSuffix("Connection refused") }
        return error
    }

    /// Splits libpq's verbose message, with lines such as `FATAL:  28P01: text`, into the usual text and the SQLSTATEs.
    static func separateStates(in message: String) -> (text: String, states: [String]) {
        var states: [String] = []
        // libpq's own words are English, because this program sets no locale.
        let lines = message.split(separator: "\n").filter { !$0.hasPrefix("LOCATION:  ") }.map { line -> String in
            guard let start = line.firstRange(of: ":  ")?.upperBound else { return String(line) }
            let state = line[start...].prefix { ("0"..."9").contains($0) || $0.isASCII && $0.isUppercase }
            guard state.count == 5, line[state.endIndex...].hasPrefix(": ") else { return String(line) }
            states.append(String(state))
            return String(line[..<start]) + line[state.endIndex...].dropFirst(2)
        }
        return (lines.joined(separator: " ").trimmed.replacingLineEnds, states)
    }

    func statementFailure(_ result: OpaquePointer) -> PostgresError {
        // PG_DIAG_SQLSTATE and PG_DIAG_MESSAGE_PRIMARY: macros over characters, which are not imported.
        let state = PQresultErrorField(result, Int32(UInt8(ascii: "C"))).map { String(cString: $0) }
        let text =
            PQresultErrorField(result, Int32(UInt8(ascii: "M"))).map { String(cString: $0) }
            ?? String(cString: PQresultErrorMessage(result)).trimmed.description
        let kind: PostgresError.Kind
        switch state {
        case "57014": kind = .timedOut
        case "57P01", "57P02", "57P03", "08006", "08003", nil: kind = .connectionLost
        case "42501", "28000", "28P01": kind = .notAuthorized
        default: kind = .statementFailed
        }
        return PostgresError(kind, "\(place): \(text)", sqlState: state)
    }

    func lastMessage(_ handle: OpaquePointer) -> String {
        let text = String(cString: PQerrorMessage(handle)).trimmed
        return text.isEmpty ? "the connection was lost" : text.replacingLineEnds
    }
}
