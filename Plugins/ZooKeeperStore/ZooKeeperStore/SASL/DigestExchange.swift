#if ZooKeeper
    import CKerberos
    import ClusterModel
    import ConfigurationTree
    import Synchronization

    /// DIGEST-MD5 (RFC 2831) as ZooKeeper uses it: a login, without protection of what follows.
    final class DigestExchange: SASLExchange {
        private enum Phase {
            case new, asked
            /// With what the server must show in turn.
            case answered(proof: String)
        }

        private let user: String
        private let password: Secret
        private let address: String
        private let ownNonce: String
        private let phase = Mutex(Phase.new)

        init(
            user: String, password: Secret, address: String = "zookeeper/zk-sasl-md5",
            ownNonce: String = Hexadecimal.text((0..<16).map { _ in .random(in: 0...255) })
        ) {
            self.user = user
            self.password = password
            self.address = address
            self.ownNonce = ownNonce
        }

        /// A server that lacks the mechanism refuses the first step, which has neither the name nor the password.
        var refusal: String {
            guard case .answered = phase.withLock({ $0 }) else {
                return "the server does not offer DIGEST-MD5, so the password was not tried; ZooKeeper 3.9.6 and later "
                    + "offer it only with -Dzookeeper.fips-mode=false, and a server that uses Kerberos never does"
            }
            return "the server refused the login as '\(user)'; check the password against user_\(user) in the servers' "
                + "JAAS file"
        }

        func step(_ challenge: [UInt8]) throws(LoginProblem) -> [UInt8]? {
            let fields = Self.fields(challenge)
            switch phase.withLock({ $0 }) {
            case .new:
                phase.withLock { $0 = .asked }
                return []
            case .asked:
                guard let nonce = fields["nonce"] else { throw .notOffered }
                let realm = fields["realm"] ?? ""
                let secret = try Self.md5([user, realm, password.value].map(Self.bytes).joined(separator: [0x3A]))
                let key = Hexadecimal.text(try Self.md5(secret + ":\(nonce):\(ownNonce)".utf8))
                func digest(_ method: String) throws(LoginProblem) -> String {
                    let request = Hexadecimal.text(try Self.md5("\(method):\(address)".utf8))
                    return Hexadecimal.text(try Self.md5("\(key):\(nonce):00000001:\(ownNonce):auth:\(request)".utf8))
                }
                let proof = try digest("")
                phase.withLock { $0 = .answered(proof: proof) }
                let texts = [
                    ("username", user), ("realm", realm), ("nonce", nonce), ("cnonce", ownNonce),
                    ("digest-uri", address),
                ]
                let quoted = texts.map { "\($0)=\"\($1.replacing("\\", with: "\\\\").replacing("\"", with: "\\\""))\"" }
                let rest = ["nc=00000001", "qop=auth", "response=\(try digest("AUTHENTICATE"))"]
                return Array((["charset=utf-8"] + quoted + rest).joined(separator: ",").utf8)
            case .answered(let proof):
                guard let shown = fields["rspauth"] else { throw LoginProblem(refusal) }
                guard shown == proof else {
                    throw LoginProblem("the server does not know the password of '\(user)'; check zookeeper.hosts")
                }
                return nil
            }
        }

        /// The pairs of `a=1,b="2"`; the first of each name.
        static func fields(_ bytes: [UInt8]) -> [String: String] {
            var found: [String: String] = [:]
            var name: String?
            var text: [UInt8] = []
            var isQuoted = false
            var isEscaped = false
            for byte in bytes + [UInt8(ascii: ",")] {
                switch Unicode.Scalar(byte) {
                case _ where isEscaped:
                    isEscaped = false
                    text.append(byte)
                case "\\" where isQuoted: isEscaped = true
                case "\"": isQuoted.toggle()
                case _ where isQuoted: text.append(byte)
                case "=" where name == nil:
                    name = String(decoding: text, as: UTF8.self).lowercased()
                    text = []
                case ",":
                    if let name, found[name] == nil { found[name] = String(decoding: text, as: UTF8.self) }
                    name = nil
                    text = []
                case " ": break
                default: text.append(byte)
                }
            }
            return found
        }

        /// The RFC asks for ISO 8859-1 where that can spell the text.
        private static func bytes(_ text: String) -> [UInt8] {
            let narrow = text.unicodeScalars.compactMap { UInt8(exactly: $0.value) }
            return narrow.count == text.unicodeScalars.count ? narrow : Array(text.utf8)
        }

        private static func md5(_ bytes: some Sequence<UInt8>) throws(LoginProblem) -> [UInt8] {
            var input = bytes.map { CChar(truncatingIfNeeded: $0) }
            var sum = krb5_checksum()
            let code = input.withUnsafeMutableBufferPointer { buffer in
                var data = krb5_data(magic: 0, length: UInt32(buffer.count), data: buffer.baseAddress)
                // A checksum without a key needs no context, and so no krb5.conf.
                return krb5_c_make_checksum(nil, CKSUMTYPE_RSA_MD5, nil, 0, &data, &sum)
            }
            guard code == 0 else {
                throw LoginProblem("this system does not allow MD5; use Kerberos instead of DIGEST-MD5")
            }
            defer { krb5_free_checksum_contents(nil, &sum) }
            return Array(UnsafeBufferPointer(start: sum.contents, count: Int(sum.length)))
        }
    }
#endif
