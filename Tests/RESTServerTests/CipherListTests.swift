import NIOSSL
import TestServers
import Testing

@testable import RESTServer

struct CipherListTests {
    @Test func `exclusions come last, and what is not supported is named`() throws {
        #expect(try CipherList.usable("!aNULL:HIGH, +RSA") == "HIGH:+RSA:-aNULL:PSK-AES128-CBC-SHA")
        let error = #expect(throws: RESTServerError.self) { try CipherList.usable("DEFAULT:@OTHER") }
        #expect(error?.description.contains("'@OTHER' is not supported") == true)
    }

    @Test(
        arguments: [
            ("ALL:!aNULL:!eNULL@STRENGTH", nil), ("HIGH:!aNULL!MD5", nil), ("DEFAULT!RC4", nil),
            ("DEFAULT@SECLEVEL=2", "is ignored"), ("DHE-RSA-AES256-GCM-SHA384", "need TLS 1.3"),
            ("ALL:!ALL", "need TLS 1.3"),
        ] as [(String, String?)])
    func `what is not carried out is reported`(list: String, warning: String?) async throws {
        let files = try await CertificateDirectory()
        var configuration = TLSConfiguration.makeServerConfiguration(
            certificateChain: try NIOSSLCertificate.fromPEMFile(files.path("server.crt")).map { .certificate($0) },
            privateKey: .privateKey(try NIOSSLPrivateKey(file: files.path("server.key"), format: .pem)))
        configuration.cipherSuites = try CipherList.usable(list)
        let warnings = CipherList.warnings(list, in: try NIOSSLContext(configuration: configuration))
        #expect(warnings.map { $0.hasSuffix(warning ?? "nothing") } == (warning == nil ? [] : [true]), "\(warnings)")
    }

    @Test func `no list that is let through ends the process`() throws {
        let parts = [
            "DHE-RSA-AES256-GCM-SHA384", "ALL", "DEFAULT", "PSK", "SHA", "ECDHE+AESGCM", "TLSv1.2", "@STRENGTH", "!",
            "-",
            "+", ":", ":", ":", " ", ",", "[", "]", "|", "[ECDHE|RSA]", "=", "ä",
        ]
        var state: UInt64 = 114
        var accepted = 0
        for round in 0..<3000 {
            let text = (0...round % 6).map { _ in
                state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
                return parts[Int(state >> 33) % parts.count]
            }.joined()
            guard let list = try? CipherList.usable(text) else { continue }
            var configuration = TLSConfiguration.makeClientConfiguration()
            configuration.certificateVerification = .none
            configuration.trustRoots = .certificates([])
            configuration.cipherSuites = list
            _ = try NIOSSLContext(configuration: configuration)
            accepted += 1
        }
        #expect(accepted > 300)
    }
}
