import ClusterModel
import Glibc
import NIOCore
import NIOSSL

/// What messages say about a certificate. It may come from anybody.
extension NIOSSLCertificate {
    var subject: String { Self.quoted(subjectName) }
    var issuer: String { Self.quoted(issuerName) }
    var isSelfIssued: Bool { subjectName == issuerName }

    private static func quoted(_ names: [SSLCertificateName]) -> String {
        let text = names.first { $0.type == .commonName }?.value ?? names.map(\.value).joined(separator: ", ")
        return "'\(String(text.unicodeScalars.prefix(100)).printable)'"
    }

    /// "expired on …" or "is not valid before …"; nil if it is valid by this host's clock.
    var lapse: String? {
        func date(_ seconds: time_t) -> String { WallTime(seconds: Int64(seconds)).iso8601(fractionDigits: 0) }
        let now = time(nil)
        if notValidAfter <= now { return "expired on \(date(notValidAfter))" }
        return notValidBefore > now ? "is not valid before \(date(notValidBefore))" : nil
    }

    /// What to do about `lapse`.
    func remedy(renewing what: String) -> String {
        notValidAfter <= time(nil) ? "renew \(what)" : "check the clocks of this host and of the CA"
    }

    /// The first few names and addresses for which it is issued.
    var hosts: String {
        let all = _subjectAlternativeNames().compactMap { name -> String? in
            switch name.nameType {
            case .dnsName: String(decoding: name.contents.prefix(100), as: UTF8.self).printable
            case .ipAddress:
                (try? SocketAddress(packedIPAddress: ByteBuffer(bytes: Array(name.contents)), port: 0))?.ipAddress
            default: nil
            }
        }
        return all.isEmpty ? subject : all.prefix(5).joined(separator: ", ") + (all.count > 5 ? " and others" : "")
    }

    /// The last number of the object identifiers `serverAuth` and `clientAuth`.
    enum Purpose: UInt8 {
        case server = 1
        case client = 2
    }

    /// Whether it has an extended key usage without this purpose.
    func excludes(_ purpose: Purpose) -> Bool {
        guard let bytes = try? toDERBytes() else { return false }
        let usage: [UInt8] = [0x06, 0x03, 0x55, 0x1D, 0x25]
        let wanted: [UInt8] = [0x06, 0x08, 0x2B, 0x06, 0x01, 0x05, 0x05, 0x07, 0x03, purpose.rawValue]
        return bytes.firstRange(of: usage) != nil && bytes.firstRange(of: wanted) == nil
    }
}
