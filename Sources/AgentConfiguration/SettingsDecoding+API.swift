import ClusterModel
import ConfigurationTree

/// The REST API and its clients: the sections `restapi` and `ctl`.
extension SettingsDecoding {
    func rest(required: Bool) -> RESTAPISettings {
        var result = RESTAPISettings()
        guard let section = reader.reader(for: "restapi") else {
            if required {
                reader.complainMissing("restapi", "add a section with at least listen: host:port")
            }
            return result
        }
        if section.has("listen") {
            if let listen = section.hostPort("listen") { result.listen = listen }
        } else if required {
            section.allow("listen")
            section.complainMissing("listen", "the API's own address, host:port")
        }
        // Commands do not publish an address.
        if required {
            let (address, isSubstitute) = section.connectAddress(listeningOn: result.listen)
            result.connectAddress = address
            result.isConnectAddressSubstitute = isSubstitute
        }
        result.authentication = section.credentials("authentication", oldKey: "auth")
        // A source never returns an empty password: it has not been read.
        let hasSource = section.node["authentication"]?["password"]?.secretSource != nil
        if required, !hasSource, result.authentication?.password.value.isEmpty == true {
            section.warn(
                section.has("authentication") ? "authentication" : "auth",
                "the password is empty, so it does not protect the API; set a password")
        }
        result.certificateFile = section.stringIfSet("certfile")
        result.keyFile = section.stringIfSet("keyfile")
        result.keyFilePassword = section.secret("keyfile_password")
        result.caFile = section.stringIfSet("cafile")
        result.ciphers = section.stringIfSet("ciphers")
        // An invalid value must not leave changes unprotected.
        if let mode = section.word("verify_client", or: "optional").flatMap(RESTAPISettings.ClientVerification.init) {
            result.clientVerification = mode
        }
        if result.clientVerification != .none, required {
            if result.certificateFile == nil {
                section.warn("verify_client", "has no effect without certfile, because the API does not use TLS")
            } else if result.caFile == nil {
                section.warn(
                    "verify_client",
                    "no client certificate is accepted without cafile; set it to the CA that signs the clients' certificates"
                )
            }
        }
        result.allowlist = section.stringList("allowlist") ?? []
        // With false and no allowlist, every address could make changes. Patroni also takes any text for true.
        result.allowlistIncludesMembers = section.flag("allowlist_include_members", or: true)
        result.httpExtraHeaders = headers("http_extra_headers", in: section)
        result.httpsExtraHeaders = headers("https_extra_headers", in: section)
        result.servesPage = section.flag("ui")
        result.protectsDecisions = section.flag("protect_decisions")
        result.requestQueueSize = section.number("request_queue_size")
        result.handshakeTimeout = .seconds(section.number("handshake_timeout"))
        result.requestTimeout = .seconds(section.number("request_timeout"))
        result.threadPoolSize =
            section.node("thread_pool_size").flatMap { section.row("thread_pool_size").number($0) }
            ?? result.threadPoolSize
        result.serverTokens =
            switch section.word("server_tokens", or: "original") {
            case "minimal": .minimal
            case "productonly": .productOnly
            default: .original
            }
        return result
    }

    private func headers(_ key: String, in section: ConfigurationReader) -> [NamedText] {
        (section.namedTexts(key) ?? []).filter { header in
            let isToken = header.name.utf8.allSatisfy {
                $0 > 32 && $0 < 127 && !"()<>@,;:\\\"/[]?={}".utf8.contains($0)
            }
            if !header.name.isEmpty, isToken, !header.value.contains(where: \.isNewline) { return true }
            section.warn(
                key,
                "'\(header.name.prefix(40))' is not a valid header: the name cannot contain spaces, and the value must be on one line; ignored"
            )
            return false
        }
    }

    func control(_ rest: RESTAPISettings) -> ControlSettings {
        var result = ControlSettings()
        if let section = optionalSection("ctl") {
            result.authentication = section.credentials("authentication")
            result.isInsecure = section.flag("insecure")
            result.verifiesHost = section.flag("verify_host")
            result.caFile = section.stringIfSet("cacert")
            result.certificateFile = section.stringIfSet("certfile")
            result.keyFile = section.stringIfSet("keyfile")
            result.keyFilePassword = section.secret("keyfile_password")
        }
        result.authentication = result.authentication ?? rest.authentication
        result.caFile = result.caFile ?? rest.caFile
        return result
    }
}
