#if ZooKeeper
    import ClusterModel
    import ConfigurationTree

    extension ZooKeeperSettings {
        /// Reads the section; the settings are nil if there is an error.
        static func read(
            _ section: ConfigurationNode, path: String
        ) -> (settings: ZooKeeperSettings?, complaints: [ConfigurationComplaint]) {
            // As in Patroni, these are not set if they are empty.
            let section = section.removingEmpty("use_ssl", "cacert", "cert", "key", "key_password")
            let reader = ConfigurationReader(section, path: path)
            var settings = ZooKeeperSettings(servers: [])
            settings.readHosts(reader)
            settings.encryption = EncryptionSettings.read(reader)
            settings.sasl = SASLSettings.read(reader)
            settings.readCredentials(reader)
            settings.readAccessList(reader)
            settings.connectTimeout = reader.duration(
                "connect_timeout", in: .milliseconds(50) ... .seconds(60), default: settings.connectTimeout)
            settings.tick = reader.duration(
                "tick_time", defaultUnit: .milliseconds, in: .milliseconds(10) ... .seconds(60))
            settings.syncLimit = reader.int("sync_limit", in: 1...1000)
            if settings.syncLimit != nil, settings.tick == nil, !reader.has("tick_time") {
                reader.complain(
                    "sync_limit", "needs tick_time as well: set it to the servers' tickTime in milliseconds")
            }
            settings.isBehindProxy = reader.bool("behind_proxy", default: false)
            settings.followsReconfig = reader.bool("follow_reconfig", default: !settings.isBehindProxy)
            if settings.followsReconfig, settings.isBehindProxy {
                reader.warn("follow_reconfig", "has no effect with behind_proxy")
                settings.followsReconfig = false
            }
            let complaints = reader.finish()
            return (complaints.contains { $0.severity == .error } ? nil : settings, complaints)
        }

        // MARK: Hosts

        private mutating func readHosts(_ reader: ConfigurationReader) {
            guard var texts = reader.stringList("hosts") else {
                if !reader.has("hosts") {
                    reader.complainMissing("hosts", "list the servers, such as [zk1:2181, zk2:2181, zk3:2181]")
                }
                readChroot(reader, besides: nil)
                return
            }
            var suffix: String?
            if let last = texts.last, let slash = last.firstIndex(of: "/") {
                suffix = String(last[slash...])
                texts[texts.count - 1] = String(last[..<slash])
            }
            if texts.allSatisfy(\.isEmpty) {
                reader.complain("hosts", "contains no server; list them, such as [zk1:2181, zk2:2181, zk3:2181]")
            }
            var seen: Set<ServerAddress> = []
            for text in texts where !text.isEmpty {
                if text.contains("/") {
                    reader.complain("hosts", "'\(text)': only the last host may have a path, which applies to all")
                } else if let server = Self.server(text) {
                    if seen.insert(server).inserted { servers.append(server) }
                } else {
                    reader.complain(
                        "hosts",
                        "'\(text)' is not a server; write host, host:port, an IPv4 address or [IPv6]:port (port 1 to 65535)"
                    )
                }
            }
            readChroot(reader, besides: suffix)
        }

        /// Parses `host`, `host:port`, `[::1]`, `[::1]:2181`; nil for anything else.
        static func server(_ text: String) -> ServerAddress? {
            HostAddress(text).map { ServerAddress(host: $0.host, port: $0.port ?? 2181) }
        }

        private mutating func readChroot(_ reader: ConfigurationReader, besides suffix: String?) {
            let key = reader.string("chroot")
            if let key, let suffix, Self.normalized(key) != Self.normalized(suffix) {
                reader.complain(
                    "chroot", "is '\(key)', but hosts end with '\(suffix)'; use only one of them")
            }
            guard let text = key ?? suffix else { return }
            guard text.hasPrefix("/") else {
                reader.complain("chroot", "'\(text)' must be an absolute path, such as /databases")
                return
            }
            let parts = text.split(separator: "/")
            if parts.contains(where: { $0 == "." || $0 == ".." }) {
                reader.complain(
                    key == nil ? "hosts" : "chroot", "'\(text)': ZooKeeper does not allow '.' and '..' in paths")
            }
            chroot = Self.normalized(text)
        }

        private static func normalized(_ path: String) -> String {
            path.split(separator: "/").map { "/" + $0 }.joined()
        }

        // MARK: Security

        private mutating func readCredentials(_ reader: ConfigurationReader) {
            for (scheme, secret) in reader.stringMap("auth_data") ?? [] {
                let path = reader.path(of: "auth_data") + "." + scheme
                // A search of the mapping, so only for a complaint.
                var mark: SourceMark { reader.node("auth_data")?[scheme]?.mark ?? reader.node.mark }
                switch scheme {
                case "digest" where !secret.contains(":"):
                    reader.complain(at: mark, path: path, "must have the form user:password")
                case "x509" where encryption?.certificateFile == nil:
                    // The servers ignore the value and look at the connection. A proxy may add the certificate.
                    reader.complain(
                        .warning, at: mark, path: path,
                        "the servers reject this on a connection without a client certificate; set use_ssl and cert, "
                            + "or remove the entry")
                    credentials.append(Credential(scheme: scheme, secret: Secret(secret)))
                case "sasl":
                    // `SASLSettings` has read it.
                    break
                default:
                    credentials.append(Credential(scheme: scheme, secret: Secret(secret)))
                }
            }
        }

        private mutating func readAccessList(_ reader: ConfigurationReader) {
            // Matriarch only: nodes that only clients with our credentials can access, without naming them.
            let kind = reader.choice("acl", ["world": AccessRule.world, "creator": AccessRule.creator])
            guard let pairs = reader.map("set_acls"), !pairs.isEmpty else {
                if let kind { accessList = [kind] }
                closesAtBootstrap = kind == nil
                if kind == .creator, credentials.isEmpty, sasl == nil, encryption?.certificateFile == nil {
                    reader.complain(
                        "acl",
                        "'creator' needs credentials: set sasl, or auth_data, such as {digest: user:password}, or a certificate "
                            + "(use_ssl, cert, key)")
                }
                return
            }
            if kind != nil { reader.complain("acl", "cannot be combined with set_acls; remove one of the two") }
            accessList = pairs.compactMap { Self.rule($0, reader) }
        }

        /// One principal with its permissions, in Patroni's format.
        private static func rule(_ pair: ConfigurationNode.Pair, _ reader: ConfigurationReader) -> AccessRule? {
            let path = reader.path(of: "set_acls") + "." + pair.key
            let elements = pair.value.text.map { [$0] } ?? pair.value.elements.compactMap(\.text)
            var permissions: AccessPermissions = []
            for name in elements {
                guard let known = AccessPermissions.names.first(where: { $0.name == name.uppercased() }) else {
                    let names = AccessPermissions.names.map(\.name).joined(separator: ", ")
                    reader.complain(
                        at: pair.value.mark, path: path, "'\(name)' is not a permission; valid permissions are \(names)"
                    )
                    return nil
                }
                permissions.formUnion(known.permission)
            }
            if permissions.isEmpty {
                reader.complain(at: pair.value.mark, path: path, "needs a list of permissions, such as [ALL]")
                return nil
            }
            guard let colon = pair.key.firstIndex(of: ":") else {
                return AccessRule(scheme: "x509", identity: pair.key, permissions: permissions)
            }
            let scheme = String(pair.key[..<colon])
            return AccessRule(
                scheme: scheme, identity: String(pair.key[pair.key.index(after: colon)...]), permissions: permissions)
        }
    }
#endif
