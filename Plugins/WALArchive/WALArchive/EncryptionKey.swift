import CSodium
import ClusterModel
import Glibc
import PluginInterfaces

/// The key of an encrypted archive. Nothing that prints it shows it.
struct EncryptionKey: Hashable, Sendable, CustomStringConvertible, CustomReflectable {
    static let expectation = "64 hexadecimal digits, as `openssl rand -hex 32` makes them"

    fileprivate let bytes: [UInt8]

    /// - Parameter file: has ``expectation``.
    init(file: String) throws(PluginFailure) {
        guard let text = try ByteSource(file)?.read(1024) else { throw PluginFailure("there is no \(file)") }
        let digits = String(decoding: text.filter { $0 > 32 }, as: UTF8.self)
        guard let bytes = Hexadecimal.bytes(digits), bytes.count == crypto_secretstream_xchacha20poly1305_keybytes()
        else {
            throw PluginFailure("\(file) is not a valid key: it must have \(Self.expectation)")
        }
        guard sodium_init() >= 0 else { throw PluginFailure("libsodium does not work on this host") }
        self.bytes = bytes
    }

    /// Whether every user of the host can read a key's file.
    static func isOpen(_ file: String) -> Bool {
        var facts = stat()
        return stat(file, &facts) == 0 && facts.st_mode & 0o004 != 0
    }

    var description: String { "an encryption key" }
    var customMirror: Mirror { Mirror(self, children: []) }
}

/// Encrypts a file in pieces, so that none can be changed, left out or exchanged without notice (libsodium's
/// secretstream).
struct Sealer {
    /// What a sealed piece has in addition to its content.
    static let overhead = crypto_secretstream_xchacha20poly1305_abytes()
    static let headerSize = crypto_secretstream_xchacha20poly1305_headerbytes()

    private var state = crypto_secretstream_xchacha20poly1305_state()
    /// The beginning of the file.
    private(set) var header = [UInt8](repeating: 0, count: headerSize)

    init(_ key: EncryptionKey) {
        _ = crypto_secretstream_xchacha20poly1305_init_push(&state, &header, key.bytes)
    }

    mutating func seal(_ piece: [UInt8], isLast: Bool) -> [UInt8] {
        var sealed = [UInt8](repeating: 0, count: piece.count + Self.overhead)
        let tag = isLast ? crypto_secretstream_xchacha20poly1305_tag_final() : 0
        _ = crypto_secretstream_xchacha20poly1305_push(
            &state, &sealed, nil, piece, UInt64(piece.count), nil, 0, UInt8(truncatingIfNeeded: tag))
        return sealed
    }
}

/// Decrypts what a ``Sealer`` has encrypted.
struct Opener {
    private var state = crypto_secretstream_xchacha20poly1305_state()

    /// Nil if no file begins like this.
    init?(_ key: EncryptionKey, header: [UInt8]) {
        guard header.count == Sealer.headerSize,
            crypto_secretstream_xchacha20poly1305_init_pull(&state, header, key.bytes) == 0
        else { return nil }
    }

    /// The next piece; nil if it is damaged, or the key is another one.
    mutating func open(_ sealed: ArraySlice<UInt8>) -> (piece: [UInt8], isLast: Bool)? {
        guard sealed.count >= Sealer.overhead else { return nil }
        var piece = [UInt8](repeating: 0, count: sealed.count - Sealer.overhead)
        var tag: UInt8 = 0
        let result = sealed.withUnsafeBufferPointer {
            crypto_secretstream_xchacha20poly1305_pull(
                &state, &piece, nil, &tag, $0.baseAddress, UInt64($0.count), nil, 0)
        }
        guard result == 0 else { return nil }
        return (piece, Int(tag) == Int(crypto_secretstream_xchacha20poly1305_tag_final()))
    }
}
