import LocalCluster

/// CAs and certificates with chosen dates, as `NAME.crt` and `NAME.key` in a directory that goes with its owner.
package final class CertificateDirectory: Sendable {
    package enum Dates: String, Sendable {
        case current = "-startdate 20200101000000Z -enddate 20991231000000Z"
        case expired = "-startdate 20200101000000Z -enddate 20210203040506Z"
        case future = "-startdate 20980203040506Z -enddate 20991231000000Z"
    }

    package let directory: String

    /// With the CAs `ca` and `other`, and the certificates `server` and `client` of the first.
    package init() async throws {
        directory = try makeTemporaryDirectory("certificates")
        try writeFile(path("index"), "")
        try writeFile(
            path("openssl.cnf"),
            """
            [ca]
            default_ca = own
            [own]
            database = index
            new_certs_dir = .
            rand_serial = yes
            unique_subject = no
            default_md = sha256
            policy = policy
            [policy]
            commonName = supplied

            """)
        try await authority("ca")
        try await authority("other")
        try await issue("server")
        try await issue("client")
    }

    deinit { removeTree(directory) }

    package func path(_ file: String) -> String { directory + "/" + file }

    /// - Parameter key: the name of an existing key; nil makes a new one.
    package func authority(
        _ name: String, subject: String? = nil, by issuer: String? = nil, key: String? = nil, _ dates: Dates = .current
    ) async throws {
        let signer = issuer.map { "-cert \($0).crt -keyfile \($0).key" } ?? "-selfsign -keyfile \(name).key"
        try await sign(
            name, subject ?? name, signer, key, dates, "basicConstraints=critical,CA:true\nkeyUsage=keyCertSign")
    }

    /// - Parameter key: the name of an existing key; nil makes a new one.
    package func issue(
        _ name: String, by issuer: String = "ca", key: String? = nil, _ dates: Dates = .current,
        hosts: String = "IP:127.0.0.1,DNS:localhost", usage: String = "serverAuth,clientAuth"
    ) async throws {
        let signer = "-cert \(issuer).crt -keyfile \(issuer).key"
        try await sign(name, name, signer, key, dates, "subjectAltName=\(hosts)\nextendedKeyUsage=\(usage)")
    }

    /// Overwrites a file with the content of others.
    package func install(_ sources: String..., as file: String) throws {
        try writeFile(path(file), sources.map { try readFile(path($0)) }.joined())
    }

    package func run(_ script: String) async throws {
        let result = try await onThread { [directory] in
            try CommandResult.run(["/bin/sh", "-ec", script], directory: directory)
        }
        try check(result.status == 0, "\(script): \(result.output)")
    }

    private func sign(
        _ name: String, _ subject: String, _ signer: String, _ key: String?, _ dates: Dates, _ extensions: String
    ) async throws {
        try writeFile(path("extensions"), extensions + "\n")
        let newKey = "openssl genpkey -algorithm ec -pkeyopt ec_paramgen_curve:P-256 -out \(name).key"
        try await run(
            """
            \(key.map { "cp \($0).key \(name).key" } ?? newKey)
            openssl req -new -key \(name).key -subj /CN=\(subject) -out request
            openssl ca -batch -notext -config openssl.cnf \(signer) \(dates.rawValue) -extfile extensions -in request \
            -out \(name).crt
            """)
    }
}
