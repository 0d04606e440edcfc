import NIOSSL

/// Why there is no TLS connection: which certificate, what is wrong with it, and which setting. "It" is the server.
extension ClientTLS {
    /// Nil if the error is not about TLS. If the server's certificate is at fault, connects once more to look at it.
    ///
    /// - Parameter name: the host name that the certificate must have, if `host` is its address.
    package func reason(
        for error: any Error, host: String, port: Int, name: String? = nil, within limit: Duration
    ) async -> String? {
        guard let trouble = TLSTrouble(error) else { return nil }
        switch trouble {
        case .untrusted:
            return distrust(of: await PresentedCertificates.of(host, port: port, name: name, within: limit))
        case .otherHost:
            let hosts = await PresentedCertificates.of(host, port: port, name: name, within: limit).first?.hosts
            let theirs = hosts.map { " (\($0))" } ?? ""
            return "\(trouble.words)\(theirs), not for \(name ?? host); \(remedies.otherHost)"
        case .notTLS: return "\(trouble.words); \(remedies.plainServer)"
        case .closedInHandshake: return "\(trouble.words); if it does not use TLS on this port, \(remedies.plainServer)"
        case .rejected(let alert): return rejection(alert)
        case .noAgreement: return "\(trouble.words); check \(files.names.certificate) and the server's log"
        case .foreignKey: return files.foreignKey.description
        case .other: return unreadAuthorities?.description ?? trouble.words
        }
    }

    /// For a server that uses TLS while the client does not.
    package var reasonOfPlainClient: String { "it accepts only TLS on this port; \(remedies.plainClient)" }

    private func rejection(_ alert: String) -> String {
        let names = files.names
        guard let certificate, let path = files.certificatePath else {
            return "it requires a client certificate; set \(names.certificate) and \(names.key)"
        }
        let fact = "it rejects the client certificate \(path) (\(names.certificate))"
        if let lapse = certificate.lapse { return "\(fact), which \(lapse); \(certificate.remedy(renewing: "it"))" }
        if certificate.excludes(.client) { return "\(fact), whose extended key usage lacks clientAuth; issue it again" }
        if alert == "certificate expired" {
            return "\(fact) as expired; check the server's clock, and its copy of the CA \(certificate.issuer)"
        }
        return "\(fact) with \"\(alert)\"; check that the server trusts its CA \(certificate.issuer)"
    }

    private var authorityPlace: String {
        files.authorityPath.map { "\($0) (\(files.names.authority))" } ?? "the system's CAs"
    }

    private func distrust(of chain: [NIOSSLCertificate]) -> String {
        let general = "its certificate is not trusted; check its dates, and that its CA is in \(authorityPlace)"
        guard let own = chain.first else { return general }
        var faults: [String] = []
        if let lapse = own.lapse {
            faults.append("its certificate \(lapse); \(own.remedy(renewing: remedies.serverCertificate))")
        }
        if own.excludes(.server) {
            faults.append(
                "its certificate's extended key usage lacks serverAuth; replace \(remedies.serverCertificate)")
        }
        guard let authorities else {
            if !faults.isEmpty { return faults.joined(separator: "; ") }
            if files.authorityPath != nil { return general }
            return "its certificate is issued by \(own.issuer), which the system's CAs do not vouch for; "
                + "set \(files.names.authority)"
        }
        if let fault = faultOfIssuers(chain, authorities) { faults.append(fault) }
        if !faults.isEmpty { return faults.joined(separator: "; ") }
        return "its certificate is issued by \(own.issuer), but does not match the CA of that name in "
            + "\(authorityPlace); if the CA was replaced, add the other one to that file"
    }

    /// Follows the names of the issuers from the server's certificate to a root. Signatures are not checked.
    private func faultOfIssuers(_ chain: [NIOSSLCertificate], _ authorities: [NIOSSLCertificate]) -> String? {
        var last = chain[0]
        // Issuers may name each other.
        for _ in 0..<10 {
            func issuer(among all: some Sequence<NIOSSLCertificate>) -> NIOSSLCertificate? {
                let named = all.filter { $0.subjectName == last.issuerName }
                return named.first { $0.lapse == nil } ?? named.first
            }
            if let known = issuer(among: authorities) {
                if let lapse = known.lapse {
                    return "the CA \(known.subject) in \(authorityPlace) \(lapse); \(known.remedy(renewing: "it"))"
                }
                if known.isSelfIssued { return nil }
                last = known
            } else if !last.isSelfIssued, let sent = issuer(among: chain.dropFirst()) {
                if let lapse = sent.lapse {
                    return "the CA \(sent.subject) that it sends \(lapse); "
                        + sent.remedy(renewing: remedies.serverCertificate)
                }
                last = sent
            } else {
                return "its certificate needs the CA \(last.issuer), which is not in \(authorityPlace); "
                    + "add the CA to that file"
            }
        }
        return nil
    }
}
