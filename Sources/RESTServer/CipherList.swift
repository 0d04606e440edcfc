import NIOCore
import NIOEmbedded
import NIOSSL

/// `restapi.ciphers`, in a form that the TLS library accepts. It ends the process if a list is invalid or selects nothing.
enum CipherList {
    /// No client can use it, because the server has no pre-shared key. It only keeps the list from being empty.
    private static let placeholder = "PSK-AES128-CBC-SHA"

    private static let level = "@SECLEVEL="

    /// What of the list is not carried out.
    ///
    /// - Parameter context: the server's, with that list.
    static func warnings(_ text: String, in context: NIOSSLContext) -> [String] {
        var found = text.contains(level) ? ["restapi.ciphers: @SECLEVEL is not supported, and is ignored"] : []
        if (try? servesTLS12(context)) == false {
            found.append("restapi.ciphers selects no cipher that this agent can use, so its clients need TLS 1.3")
        }
        return found
    }

    /// Begins a handshake in memory, because the library does not tell which ciphers a list selects.
    private static func servesTLS12(_ context: NIOSSLContext) throws -> Bool {
        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.maximumTLSVersion = .tlsv12
        configuration.cipherSuites = "ALL"
        configuration.certificateVerification = .none
        configuration.trustRoots = .certificates([])
        let client = EmbeddedChannel(
            handler: try NIOSSLClientHandler(context: NIOSSLContext(configuration: configuration), serverHostname: nil))
        let server = EmbeddedChannel(handler: NIOSSLServerHandler(context: context))
        defer { for channel in [client, server] { _ = try? channel.finish() } }
        for channel in [client, server] {
            channel.connect(to: try SocketAddress(ipAddress: "127.0.0.1", port: 1), promise: nil)
        }
        guard let hello = try client.readOutbound(as: ByteBuffer.self) else { return true }
        return (try? server.writeInbound(hello)) != nil
    }

    /// Throws if the list has something that the library does not understand. Names that it lacks select nothing.
    static func usable(_ text: String) throws(RESTServerError) -> String {
        // These begin or end a rule without a separator. The library cuts DEFAULT off the list, whatever follows it.
        var separated = text.hasPrefix("DEFAULT") ? "DEFAULT:" + text.dropFirst(7) : text
        for (mark, spaced) in [("!", ":!"), ("@", ":@"), ("[", ":["), ("]", "]:")] {
            separated.replace(mark, with: spaced)
        }
        let rules = separated.split { ":, ;".contains($0) }.filter { !$0.hasPrefix(level) }
        // The library allows no operators beside groups.
        let hasGroups = text.contains("[")
        for rule in rules where !isValid(rule, besideGroups: hasGroups) {
            throw RESTServerError("restapi.ciphers: '\(rule.prefix(60))' is not supported; remove it")
        }
        // To exclude ciphers for good is the same as to remove them at the end, but would exclude the placeholder too.
        let removals = rules.filter { $0.hasPrefix("!") }.map { "-" + $0.dropFirst() }
        return (rules.filter { !$0.hasPrefix("!") }.map(String.init) + removals + [placeholder]).joined(separator: ":")
    }

    private static func isValid(_ rule: Substring, besideGroups: Bool) -> Bool {
        func areNames(_ text: Substring) -> Bool {
            text.split(separator: "+", omittingEmptySubsequences: false).allSatisfy { name in
                name.first.map { $0.isLetter || $0.isNumber } == true
                    && name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-._".contains($0)) }
            }
        }
        if rule.hasPrefix("["), rule.hasSuffix("]") {
            return rule.dropFirst().dropLast().split(separator: "|", omittingEmptySubsequences: false).allSatisfy(
                areNames)
        }
        if rule.hasPrefix("DEFAULT") { return rule == "DEFAULT" }
        if besideGroups { return areNames(rule) }
        return rule == "@STRENGTH" || areNames(rule.dropFirst(rule.first.map("!+-".contains) == true ? 1 : 0))
    }
}
