import ClusterModel
import ConfigurationTree
import NIOSSL
import NetworkClients
import Synchronization

/// The TLS context for new connections; replaced when the certificate's files change.
final class TLSContexts: Sendable {
    struct Loaded {
        let context: NIOSSLContext
        let certificateEnd: WallTime?
    }

    private let loaded = Mutex<Loaded?>(nil)

    /// Nil means plain HTTP.
    var current: NIOSSLContext? { loaded.withLock { $0?.context } }
    /// When the certificate in use expires. Its file may already have another one, whose key is still missing.
    var certificateEnd: WallTime? { loaded.withLock { $0?.certificateEnd } }

    func replace(with new: Loaded?) {
        loaded.withLock { $0 = new }
    }

    /// Reads certificate, key and CAs. Blocks on files: do not call it on the cooperative pool.
    static func load(_ settings: RESTSettings) throws(RESTServerError) -> Loaded? {
        guard settings.isTLS else { return nil }
        let caPath = settings.caPath.flatMap { $0.isEmpty ? nil : $0 }
        let files = TLSFiles(
            names, authority: caPath, certificate: settings.certificatePath, key: settings.keyPath,
            keyPassword: settings.keyPassword?.value)
        var ciphers: String?
        if let list = settings.ciphers, !list.isEmpty { ciphers = try CipherList.usable(list) }
        do {
            guard let (chain, key) = try files.identity() else { return nil }
            var configuration = TLSConfiguration.makeServerConfiguration(
                certificateChain: chain.map { .certificate($0) }, privateKey: .privateKey(key))
            configuration.minimumTLSVersion = .tlsv12
            if let ciphers { configuration.cipherSuites = ciphers }
            // Without a CA of its own it trusts no client: the system's CAs sign certificates for everyone. The new
            // context reads the file at once.
            configuration.trustRoots = caPath.map { .file($0) } ?? .certificates([])
            switch settings.verifyClient {
            case .none: configuration.certificateVerification = .none
            case .optional: configuration.certificateVerification = .optionalVerification
            case .required: configuration.certificateVerification = .noHostnameVerification
            }
            return Loaded(
                context: try NIOSSLContext(configuration: configuration),
                certificateEnd: chain.first.map { WallTime(seconds: Int64($0.notValidAfter)) })
        } catch {
            throw RESTServerError((error as? TLSFileProblem ?? files.problem(ofContext: error)).description)
        }
    }

    private static let names = TLSFiles.Names(
        authority: "restapi.cafile", certificate: "restapi.certfile", key: "restapi.keyfile",
        password: "restapi.keyfile_password")
}
