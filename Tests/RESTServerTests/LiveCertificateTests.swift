import ClusterModel
import ClusterReports
import ConfigurationTree
import HighAvailability
import Logging
import PeerClient
import TestServers
import Testing

@testable import AgentRuntime
@testable import OperatorCLI
@testable import RESTServer

/// Renewals of single files, and the reasons that an operator gets, with a real server.
@Suite(.timeLimit(.minutes(5)), .serialized) struct LiveCertificateTests {
    private let files: CertificateDirectory
    private let expired = "expired on 2021-02-03T04:05:06+00:00"

    init() async throws {
        files = try await CertificateDirectory()
        for (source, file) in [
            ("server.crt", "api.crt"), ("server.key", "api.key"), ("ca.crt", "api-ca.crt"), ("client.crt", "ctl.crt"),
            ("client.key", "ctl.key"), ("ca.crt", "ctl-ca.crt"),
        ] { try files.install(source, as: file) }
    }

    private var settings: PeerClientSettings {
        PeerClientSettings(
            certificatePath: files.path("ctl.crt"), keyPath: files.path("ctl.key"), caPath: files.path("ctl-ca.crt"),
            verification: .chainAndHost)
    }

    private func serving(
        _ body: @escaping @Sendable (_ base: String, _ server: RESTServer) async throws -> Void
    ) async throws {
        try await withServer(FakeAgent(Sample.live(Sample.primary()))) {
            $0.certificatePath = files.path("api.crt")
            $0.keyPath = files.path("api.key")
            $0.caPath = files.path("api-ca.crt")
            $0.verifyClient = .required
        } body: { port, server in
            try await body("https://127.0.0.1:\(port)", server)
        }
    }

    /// "ok", or the error.
    private func ask(_ client: PeerClient, _ base: String) async -> String {
        switch await client.status(of: "pg1", apiURL: base + "/patroni", within: .seconds(60)) {
        case .success: "ok"
        case .failure(let error): error.description
        }
    }

    /// As a command asks: with the files as they are now, and on a new connection.
    private func command(_ base: String, change: (inout ControlConfiguration) -> Void = { _ in }) async -> String {
        var configuration = ControlConfiguration()
        configuration.caFile = settings.caPath
        configuration.certificateFile = settings.certificatePath
        configuration.keyFile = settings.keyPath
        change(&configuration)
        do {
            let api = try RESTClusterAPI(configuration)
            let outcome = await api.get("/patroni", from: base, within: .seconds(60))
            await api.close()
            if case .unreachable(let why) = outcome { return why }
            return "ok"
        } catch {
            return "cannot start: \(error)"
        }
    }

    private func expect(_ text: String, says words: String..., at location: SourceLocation = #_sourceLocation) {
        for word in words { #expect(text.contains(word), "\(text)", sourceLocation: location) }
        for dump in ["Error", "NIO", "SSL", ".cc", "checkouts"] {
            #expect(!text.replacing(files.directory, with: "").contains(dump), "\(text)", sourceLocation: location)
        }
    }

    // MARK: Renewals

    @Test(arguments: ["ctl-ca.crt", "ctl.crt", "ctl.key"])
    func `peers, the partner site and commands use a file that was renewed alone`(_ file: String) async throws {
        try await files.issue("old", key: "client", .expired)
        let (old, new, reason) =
            switch file {
            case "ctl-ca.crt": ("other.crt", "ca.crt", "needs the CA 'ca'")
            case "ctl.crt": ("old.crt", "client.crt", expired)
            default: ("other.key", "client.key", "do not belong together")
            }
        try files.install(old, as: file)
        try await serving { base, _ in
            let client = try PeerClient(settings: settings, logger: silentLogger)
            expect(await ask(client, base), says: base, reason, files.path(file))
            expect("\(await client.site(at: base, within: .seconds(60)))", says: files.path(file))
            expect(await command(base), says: reason)
            let heard = Heard(client.follow(name: "pg1", apiURL: base))
            defer { heard.stop() }
            try await RESTServerTests.waitUntil("the end of the stream") { !heard.ends.isEmpty }
            // A reload before the renewal changes nothing.
            try? client.use(settings)
            expect(await ask(client, base), says: reason)

            try files.install(new, as: file)
            try client.use(settings)
            #expect(await ask(client, base) == "ok")
            #expect(await !"\(client.site(at: base, within: .seconds(60)))".contains("TLS"))
            #expect(await command(base) == "ok")
            try await RESTServerTests.waitUntil("the stream") { !heard.statuses.isEmpty }
            await client.shutdown()
        }
    }

    @Test func `a CA that was taken out of the file is no longer trusted`() async throws {
        try files.install("other.crt", "ca.crt", as: "ctl-ca.crt")
        try await serving { base, _ in
            let client = try PeerClient(settings: settings, logger: silentLogger)
            try client.use(settings)
            #expect(await ask(client, base) == "ok")
            try files.install("other.crt", as: "ctl-ca.crt")
            try client.use(settings)
            expect(await ask(client, base), says: "needs the CA 'ca'")
            await client.shutdown()
        }
    }

    @Test func `the end of a server's certificate is seen without a client certificate`() async throws {
        try await files.issue("old", key: "server", .expired)
        try files.install("old.crt", as: "api.crt")
        try await serving { base, _ in
            let address = try #require(ServiceURL(base)).address
            let end = await CertificateEnd.presented(by: address, within: .seconds(60))
            let text = end?.complaint("of it", at: WallTime(seconds: 1_700_000_000))
            #expect(text == "the certificate of it \(expired)")
        }
    }

    @Test func `the metric has the expiry of the certificate in use`() async throws {
        #expect(!MetricsDocument.make(status: Sample.primary(), now: Sample.now).contains("certificate_expiry"))
        try await files.issue("old", key: "server", .expired)
        try await files.issue("next")
        try files.install("old.crt", as: "api.crt")
        let next = try #require(CertificateEnd(of: files.path("next.crt"), isAuthority: false)).end.seconds
        try await serving { base, server in
            func expiry() async throws -> Int64? {
                var configuration = ControlConfiguration()
                configuration.isInsecure = true
                configuration.certificateFile = settings.certificatePath
                configuration.keyFile = settings.keyPath
                let api = try RESTClusterAPI(configuration)
                let outcome = await api.get("/metrics", from: base, within: .seconds(60))
                await api.close()
                let line = outcome.answer?.body.split(separator: "\n").first {
                    $0.hasPrefix("patroni_restapi_certificate_expiry{")
                }
                return line?.split(separator: " ").last.flatMap { Int64($0) }
            }
            #expect(try await expiry() == 1_612_325_106)
            try files.install("next.crt", as: "api.crt")
            #expect(await server.reloadCertificates() != nil)
            #expect(try await expiry() == 1_612_325_106)
            try files.install("next.key", as: "api.key")
            #expect(await server.reloadCertificates() == nil)
            #expect(try await expiry() == next)
        }
    }

    @Test func `the server uses each file that was renewed alone`() async throws {
        try await files.issue("old", key: "server", .expired)
        try await files.issue("next", hosts: "DNS:next.example")
        try files.install("old.crt", as: "api.crt")
        try files.install("other.crt", as: "api-ca.crt")
        try await serving { base, server in
            expect(await command(base), says: "its certificate \(expired)", "restapi.certfile")
            try files.install("server.crt", as: "api.crt")
            #expect(await server.reloadCertificates() == nil)
            expect(await command(base), says: "rejects the client certificate", "ctl.certfile", "its CA 'ca'")
            try files.install("ca.crt", as: "api-ca.crt")
            #expect(await server.reloadCertificates() == nil)
            #expect(await command(base) == "ok")

            try files.install("next.crt", as: "api.crt")
            expect(await server.reloadCertificates() ?? "", says: "restapi.keyfile", "do not belong together")
            #expect(await command(base) == "ok")
            try files.install("next.key", as: "api.key")
            #expect(await server.reloadCertificates() == nil)
            expect(await command(base), says: "for another host (next.example), not for 127.0.0.1")

            try files.install("ca.key", as: "api-ca.crt")
            expect(await server.reloadCertificates() ?? "", says: "restapi.cafile", "contains no certificate")
        }
    }

    // MARK: Reasons

    @Test func `what is wrong with the server's certificate is said`() async throws {
        try await files.authority("namesake", subject: "ca")
        try await files.authority("lapsed", subject: "ca", key: "ca", .expired)
        try await files.authority("middle", by: "ca", .expired)
        try await files.issue("early", key: "server", .future)
        try await files.issue("foreign", by: "namesake", key: "server")
        try await files.issue("limited", key: "server", usage: "clientAuth")
        try await files.issue("below", by: "middle", key: "server")
        try files.install("below.crt", "middle.crt", as: "chain.crt")
        try await serving { base, server in
            expect(await command(base) { $0.caFile = nil }, says: "issued by 'ca'", "system's CAs", "ctl.cacert")
            expect(
                await command(base) { $0.caFile = files.path("lapsed.crt") },
                says: "the CA 'ca' in \(files.path("lapsed.crt"))", "ctl.cacert", expired)
            for (name, reason) in [
                ("early", "is not valid before 2098-02-03T04:05:06"), ("foreign", "does not match the CA of that name"),
                ("limited", "lacks serverAuth"), ("below", "needs the CA 'middle'"),
                ("chain", "the CA 'middle' that it sends \(expired)"),
            ] {
                try files.install(name + ".crt", as: "api.crt")
                #expect(await server.reloadCertificates() == nil)
                expect(await command(base), says: "TLS: ", reason)
                expect(await command(base.replacing("127.0.0.1", with: "localhost")), says: "TLS: ", reason)
            }
        }
    }

    /// The server's alert competes with the end of the connection, so each is tried often.
    @Test func `what is wrong with the client's certificate is said`() async throws {
        try await files.issue("limited", key: "client", usage: "serverAuth")
        try await files.issue("early", key: "client", .future)
        try await serving { base, _ in
            for _ in 1...10 {
                expect(await command(base) { $0.certificateFile = nil }, says: "requires a client", "set ctl.certfile")
                expect(await command(base) { $0.certificateFile = files.path("limited.crt") }, says: "lacks clientAuth")
                expect(await command(base) { $0.certificateFile = files.path("early.crt") }, says: "not valid before")
            }
        }
    }

    @Test func `TLS on only one side is said`() async throws {
        try await serving { base, _ in
            expect(await command(base.replacing("https", with: "http")), says: "accepts only TLS", "https://")
        }
        try await withServer(FakeAgent(Sample.live(Sample.primary()))) { port, _ in
            expect(await command("https://127.0.0.1:\(port)"), says: "does not use TLS", "restapi.certfile")
        }
    }

    @Test func `files that cannot be loaded are named with their settings`() async throws {
        try await files.run("openssl pkey -in client.key -aes128 -passout pass:sesame -out locked.key")
        try await files.run("head -n 3 client.crt >half.crt")
        try await serving { base, _ in
            expect(await command(base) { $0.keyFile = files.path("none") }, says: "ctl.keyfile: ", "No such file")
            expect(await command(base) { $0.keyFile = nil }, says: "no private key", "set ctl.keyfile")
            expect(await command(base) { $0.certificateFile = files.path("half.crt") }, says: "ctl.certfile", "damaged")
            for (password, outcome) in [
                (nil, "set ctl.keyfile_password"), ("wrong", "check ctl.keyfile_password"), ("sesame", "ok"),
            ] {
                let text = await command(base) { ($0.keyFile, $0.keyPassword) = (files.path("locked.key"), password) }
                expect(text, says: outcome)
            }
        }
    }

    // MARK: What earlier releases accepted

    @Test func `CAs may be in a directory, be marked as trusted, or stand among other text`() async throws {
        try await files.run(
            """
            mkdir hashed; cp ca.crt other.crt hashed; openssl rehash hashed
            for name in other ca; do openssl x509 -in $name.crt -trustout -addtrust serverAuth; done >trusted.crt
            { openssl x509 -in other.crt -text; cat other.key ca.crt ca.crt; } | sed 's/$/\\r/' >mixed.crt
            """)
        try await serving { base, _ in
            for name in ["hashed", "trusted.crt", "mixed.crt"] {
                #expect(await command(base) { $0.caFile = files.path(name) } == "ok", "\(name)")
            }
        }
    }

    @Test func `a missing CA matters only to calls that verify`() async throws {
        let path = files.path("later.crt")
        try await withServer(FakeAgent(Sample.live(Sample.primary()))) { port, _ in
            let outcome = await command("http://127.0.0.1:\(port)") { $0.caFile = path }
            #expect(outcome == "ok")
        }
        try await serving { base, _ in
            #expect(await command(base) { ($0.caFile, $0.isInsecure) = (path, true) } == "ok")
            var settings = settings
            settings.caPath = path
            let client = try PeerClient(settings: settings, logger: silentLogger)
            expect(await ask(client, base), says: "ctl.cacert", "cannot read \(path): No such file")
            try files.install("ca.crt", as: "later.crt")
            #expect(await ask(client, base) == "ok")
            await client.shutdown()
        }
    }
}
