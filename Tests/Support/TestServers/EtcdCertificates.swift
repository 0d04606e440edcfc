package import LocalCluster

extension EtcdCertificates {
    /// Certificates for one test run: an authority, a server for the loopback addresses, a client.
    ///
    /// The files are `ca`, `other`, `server` and `client`, each with `.crt` and `.key`; `other` is a second authority.
    package static func make() async throws -> EtcdCertificates {
        try await onThread {
            let made = EtcdCertificates(try makeTemporaryDirectory("etcd-tls"))
            try made.fill()
            return made
        }
    }

    private func fill() throws {
        try writeFile(
            path("server.ext"), "subjectAltName=IP:127.0.0.1,DNS:localhost\nextendedKeyUsage=serverAuth,clientAuth\n")
        for name in ["ca", "other"] {
            try openssl(
                "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "2",
                "-subj", "/CN=\(name)", "-keyout", path(name + ".key"), "-out", path(name + ".crt"))
        }
        for name in ["server", "client"] {
            try openssl(
                "req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-subj",
                // etcd's gateway takes no client that has a name, once there are users.
                name == "client" ? "/O=matriarch" : "/CN=\(name)", "-keyout", path(name + ".key"), "-out",
                path(name + ".csr"))
            try openssl(
                "x509", "-req", "-in", path(name + ".csr"), "-CA", path("ca.crt"), "-CAkey", path("ca.key"),
                "-CAcreateserial", "-days", "2", "-extfile", path("server.ext"), "-out", path(name + ".crt"))
        }
    }

    private func openssl(_ arguments: String...) throws {
        let result = try CommandResult.run([programPath("openssl")] + arguments, directory: directory)
        try check(result.status == 0, "openssl \(arguments[0]) ended with \(result.status): \(result.output)")
    }
}
