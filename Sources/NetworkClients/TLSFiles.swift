import Glibc
package import NIOSSL

/// Why a file with certificates or a key cannot be used.
package struct TLSFileProblem: Error, Hashable, Sendable, CustomStringConvertible {
    /// The raw values are the keys in the sections of the stores.
    package enum File: String, Sendable {
        case authority = "cacert"
        case certificate = "cert"
        case key
    }

    package var file: File
    package var setting: String
    /// With the path, but without the setting.
    package var message: String

    package var description: String { "\(setting): \(message)" }
}

/// The PEM files of one side of a TLS connection. Reading them blocks.
package struct TLSFiles: Sendable {
    /// The names of the settings, for messages.
    package struct Names: Sendable {
        package var authority: String
        package var certificate: String
        package var key: String
        /// Nil if the key cannot have a passphrase.
        package var password: String?

        package init(authority: String, certificate: String, key: String, password: String?) {
            self.authority = authority
            self.certificate = certificate
            self.key = key
            self.password = password
        }

        package init(store section: String, password: String? = nil) {
            self.init(
                authority: section + ".cacert", certificate: section + ".cert", key: section + ".key",
                password: password)
        }
    }

    /// Bundles of all public CAs have some hundred kilobytes.
    private static let largestFile = 16 << 20

    let names: Names
    let authorityPath: String?
    let certificatePath: String?
    /// Nil if the certificate's file contains the key.
    private let keyPath: String?
    private let keyPassword: String?

    package init(_ names: Names, authority: String?, certificate: String?, key: String?, keyPassword: String? = nil) {
        self.names = names
        authorityPath = authority
        certificatePath = certificate
        keyPath = key
        self.keyPassword = keyPassword
    }

    /// The CAs in the file, or in a directory that `openssl rehash` has prepared; nil if none is configured.
    package func authorities() throws(TLSFileProblem) -> [NIOSSLCertificate]? {
        guard let authorityPath else { return nil }
        var found: [NIOSSLCertificate] = []
        if let files = Self.hashedFiles(in: authorityPath) {
            for file in files { found += (try? certificates(in: file, .authority)) ?? [] }
        } else {
            found = try certificates(in: authorityPath, .authority)
        }
        guard !found.isEmpty else {
            throw problem(
                .authority, "the directory \(authorityPath) has no certificate that `openssl rehash` has linked")
        }
        var seen: Set<NIOSSLCertificate> = []
        return found.filter { seen.insert($0).inserted }
    }

    /// The certificate with those that have signed it, and its key; nil if none is configured.
    package func identity() throws(TLSFileProblem) -> (chain: [NIOSSLCertificate], key: NIOSSLPrivateKey)? {
        guard let certificatePath else { return nil }
        let chain = try certificates(in: certificatePath, .certificate)
        let path = keyPath ?? certificatePath
        let file: TLSFileProblem.File = keyPath == nil ? .certificate : .key
        let text = try read(path, file)
        guard text.contains("PRIVATE KEY-----") else {
            let remedy = keyPath == nil ? "; set \(names.key)" : ""
            throw problem(file, "\(path) contains no private key in PEM format\(remedy)")
        }
        do {
            let key = try NIOSSLPrivateKey(bytes: Array(text.utf8), format: .pem) {
                [keyPassword] (done: ([UInt8]) -> Void) in done(Array((keyPassword ?? "").utf8))
            }
            return (chain, key)
        } catch {
            guard text.contains("ENCRYPTED") else {
                throw problem(file, "the private key in \(path) is damaged, or of a type that is not supported")
            }
            let remedy = names.password.map { (keyPassword == nil ? "set " : "check ") + $0 } ?? "remove its passphrase"
            throw problem(file, "cannot decrypt the private key in \(path); \(remedy)")
        }
    }

    /// Why the library has made no context of these files.
    package func problem(ofContext error: any Error) -> TLSFileProblem {
        if TLSTrouble(error) == .foreignKey { return foreignKey }
        do { _ = try authorities() } catch { return error }
        guard let certificatePath else { return problem(.authority, "cannot use the CAs in \(authorityPath ?? "it")") }
        return problem(
            .certificate, "cannot use the certificate in \(certificatePath); use one with an RSA or ECDSA key")
    }

    var foreignKey: TLSFileProblem {
        let certificate = certificatePath ?? ""
        return problem(
            keyPath == nil ? .certificate : .key,
            "the key in \(keyPath ?? certificate) and the certificate in \(certificate) do not belong together")
    }

    private func problem(_ file: TLSFileProblem.File, _ message: String) -> TLSFileProblem {
        let setting =
            switch file {
            case .authority: names.authority
            case .certificate: names.certificate
            case .key: names.key
            }
        return TLSFileProblem(file: file, setting: setting, message: message)
    }

    /// At least one. Each is parsed by itself, because the library skips a `TRUSTED CERTIFICATE` that is not the first.
    private func certificates(
        in path: String, _ file: TLSFileProblem.File
    ) throws(TLSFileProblem) -> [NIOSSLCertificate] {
        var blocks: [[UInt8]] = []
        var isInside = false
        for line in try read(path, file).split(whereSeparator: \.isNewline) {
            // The first line may begin with a byte order mark.
            let line = line.drop { $0 == "\u{FEFF}" }
            if line.hasPrefix("-----BEGIN ") {
                isInside = line.contains(" CERTIFICATE-----")
                if isInside { blocks.append([]) }
            }
            if isInside { blocks[blocks.count - 1] += Array(line.utf8) + [UInt8(ascii: "\n")] }
        }
        guard !blocks.isEmpty else { throw problem(file, "\(path) contains no certificate in PEM format") }
        do {
            return try blocks.flatMap(NIOSSLCertificate.fromPEMBytes)
        } catch {
            throw problem(file, "\(path) contains a certificate that is damaged or incomplete")
        }
    }

    private func read(_ path: String, _ file: TLSFileProblem.File) throws(TLSFileProblem) -> String {
        func failure() -> TLSFileProblem {
            let reason = String(cString: strerror(errno))
            return problem(file, "cannot read \(path): \(reason); check its path and owner")
        }
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw failure() }
        defer { close(descriptor) }
        var bytes: [UInt8] = []
        var piece = [UInt8](repeating: 0, count: 1 << 16)
        while bytes.count <= Self.largestFile {
            let count = Glibc.read(descriptor, &piece, 1 << 16)
            if count == 0 { return String(decoding: bytes, as: UTF8.self) }
            if count < 0, errno != EINTR { throw failure() }
            bytes += piece.prefix(max(count, 0))
        }
        throw problem(file, "\(path) is too large for a file in PEM format")
    }

    /// The files with names such as `5ed36f99.0`; nil if the path is not a directory.
    private static func hashedFiles(in path: String) -> [String]? {
        guard let directory = opendir(path) else { return nil }
        defer { closedir(directory) }
        var files: [String] = []
        while let entry = readdir(directory) {
            let name = withUnsafePointer(to: &entry.pointee.d_name) {
                $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            let parts = name.split(separator: ".")
            guard parts.count == 2, parts[0].count == 8, parts[0].allSatisfy(\.isHexDigit), UInt(parts[1]) != nil
            else { continue }
            files.append(path + "/" + name)
        }
        return files.sorted()
    }
}
