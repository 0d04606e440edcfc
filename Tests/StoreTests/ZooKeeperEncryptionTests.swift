#if ZooKeeper
    import ClusterModel
    import ConfigurationTree
    import Glibc
    import Logging
    import PluginInterfaces
    import StoreConformance
    import Synchronization
    import TestServers
    import Testing

    @testable import ZooKeeperStore

    /// An ensemble of three servers that requires client certificates, and clients with certificates.
    struct EncryptedEnsemble: Sendable {
        let certificates: TestCertificates
        let client: TestCertificates.Pair
        let ensemble: ZooKeeperEnsemble

        private static let starting = Task { try await started() }

        static func started(syncLimit: Int = 50) async throws -> EncryptedEnsemble {
            let certificates = try TestCertificates()
            let server = try certificates.make("server")
            let client = try certificates.make("member")
            let encryption = ZooKeeperServer.Encryption(authority: certificates.authority, pair: server.both)
            let ensemble = try await ZooKeeperEnsemble.started(
                tick: 200, syncLimit: syncLimit, extra: longSessions, encryption: encryption)
            return EncryptedEnsemble(certificates: certificates, client: client, ensemble: ensemble)
        }

        static var shared: EncryptedEnsemble { get async throws { try await starting.value } }

        var settings: EncryptionSettings {
            EncryptionSettings(
                authorityFile: certificates.authority, certificateFile: client.certificate, keyFile: client.key,
                keyPassword: nil, verifies: true, verifiesNames: true)
        }

        func open(
            _ addresses: [String], root: String, member: String = "pg1",
            logger: Logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() },
            change: (inout EncryptionSettings) -> Void = { _ in }
        ) throws -> ZooKeeperClusterStore {
            var encryption = settings
            change(&encryption)
            return try openZooKeeper(encrypted: addresses, root: root, member: member, logger: logger) {
                $0.encryption = encryption
                $0.tick = .milliseconds(200)
            }
        }
    }

    extension ZooKeeperInTurn {
        @Suite(.serialized) struct ZooKeeperEncryptionConformance {
            /// Each client of a case hangs on another of three servers.
            @Test(arguments: ZooKeeperStoreConformance.cases) func conformsThroughTLS(_ storeCase: StoreCase)
                async throws
            {
                let encrypted = try await EncryptedEnsemble.shared
                let other = keepCommitting(
                    through: try encrypted.open(encrypted.ensemble.secureAddresses, root: "/service/other/"))
                defer { other.cancel() }
                let root = "/service/case\(nextNumber())/"
                try await storeCase.run(
                    StoreUnderTest(
                        makeStore: {
                            let address = encrypted.ensemble.secureAddresses[Int(nextNumber() % 3)]
                            return try encrypted.open([address], root: root)
                        }, lifetime: .seconds(4), expiryLateness: patience, signalLateness: signalPatience,
                        endsWithoutRenewal: false))
            }

            /// The faults are between the forwarder and the server.
            @Test(arguments: StoreCases.behindProxy) func conformsThroughTLSBehindAProxy(
                _ storeCase: StoreCase
            ) async throws {
                let encrypted = try await EncryptedEnsemble.shared
                let server = try encrypted.ensemble.leader()
                let proxy = try FaultProxy(to: server.peer.securePort)
                defer { proxy.close() }
                let root = "/service/case\(nextNumber())/"
                try await storeCase.run(
                    StoreUnderTest(
                        makeStore: { try encrypted.open([server.secureAddress], root: root) }, lifetime: .seconds(4),
                        expiryLateness: patience, signalLateness: signalPatience, endsWithoutRenewal: false,
                        proxy: proxy,
                        makeStoreBehindProxy: { try encrypted.open([proxy.address], root: root) }))
            }
        }
    }

    extension ZooKeeperInTurn {
        @Suite(.serialized) struct ZooKeeperEncryptionTests {
            private func root() -> String { "/service/tls\(nextNumber())/" }

            private func session(
                _ store: ZooKeeperClusterStore, lifetime: Duration = .seconds(60), within: Duration = patience * 2
            ) async throws -> any StoreSession {
                try await store.openSession(SessionRequest(lifetime: lifetime, name: "pg1"), within: within)
            }

            private func commit(_ store: any CoordinationStore, _ writes: StoreWrite...) async -> CommitOutcome {
                await store.commit(
                    StoreTransaction(id: TransactionID(nextNumber()), compares: [], writes: writes), within: patience
                )
            }

            /// Why a store cannot be reached. Each attempt lasts until its deadline, which grows until the reason has the expected words.
            private func refusal(_ store: ZooKeeperClusterStore, saying words: String) async -> String {
                var text = ""
                for seconds in [1, 2, 4, 8, 16] where !text.contains(words) {
                    do {
                        _ = try await session(store, lifetime: .seconds(4), within: .seconds(seconds))
                        text = "it was reached"
                        break
                    } catch {
                        text = "\(error)"
                    }
                }
                await store.close()
                return text
            }

            @Test func theLeaderIsFoundThroughTLS() async throws {
                let encrypted = try await EncryptedEnsemble.shared
                let leader = try encrypted.ensemble.leader().secureAddress
                let addresses = encrypted.ensemble.secureAddresses.filter { $0 != leader } + [leader]
                // The leader is last in the list. If it is slow to tell its role, the client rightly takes another server.
                let isFound = try await eventually(within: patience * 2) {
                    let store = try encrypted.open(addresses, root: root())
                    let session = try await self.session(store)
                    #expect(await commit(store, .create("leader", bytes("pg1"), .session(session.id))).isCommitted)
                    let outcome = await session.renew(holding: true, within: patience)
                    let (granted, behind) = (session.granted, session.intervalsBehind)
                    await store.close()
                    guard case .proven(let sent, let expiry) = outcome else { return false }
                    return expiry == sent + granted && behind == 0
                }
                #expect(isFound)
            }

            @Test func aLostConnectionIsNoticedAtOnce() async throws {
                let encrypted = try await EncryptedEnsemble.shared
                for fault in [FaultProxy.Fault.cut, .reset] {
                    let proxy = try FaultProxy(to: encrypted.ensemble.leader().peer.securePort)
                    defer { proxy.close() }
                    let store = try encrypted.open([proxy.address], root: root())
                    let log = SignalLog(store)
                    let session = try await session(store)
                    #expect(await commit(store, .create("leader", bytes("pg1"), .session(session.id))).isCommitted)
                    await proxy.set(fault)
                    // By itself the library would notice it after two thirds of the lifetime, which is longer than this wait.
                    #expect(await log.first(after: 0, within: patience) { $0.isDisconnected } != nil, "\(fault)")
                    await proxy.set(.none)
                    #expect(
                        await eventually(within: patience) {
                            await session.renew(holding: true, within: .seconds(1)).isProven
                        })
                    await store.close()
                }
            }

            @Test func aFrozenServerIsLeftForOneThatAnswersThroughTLS() async throws {
                let encrypted = try await EncryptedEnsemble.started(syncLimit: 15)
                let ensemble = encrypted.ensemble
                defer { ensemble.stop() }
                let store = try encrypted.open(ensemble.secureAddresses, root: root())
                let session = try await session(store, lifetime: longLease)
                #expect(await commit(store, .create("leader", bytes("pg1"), .session(session.id))).isCommitted)
                let leader = try ensemble.leader()
                leader.freeze()
                defer { leader.thaw() }
                // By itself the library stays for two thirds of the lifetime, which is longer than this wait.
                let isBack = await eventually(within: patience * 2) {
                    if await session.renew(holding: true, within: .seconds(1)).isProven { return true }
                    return (try? await store.read(.keys(["leader"]), .linearizable, within: .seconds(1))) != nil
                }
                #expect(isBack)
                #expect(try await store.read(.all, .linearizable, within: patience)["leader"]?.owner == session.id)
                await store.close()
            }

            @Test func whatIsWrongWithCertificatesIsSaid() async throws {
                let encrypted = try await EncryptedEnsemble.shared
                let address = [try #require(encrypted.ensemble.secureAddresses.first)]
                let strangers = try TestCertificates()
                let stranger = try strangers.make("stranger")

                let wrongAuthority = await refusal(
                    try encrypted.open(address, root: root()) { $0.authorityFile = strangers.authority },
                    saying: "does not match the CA of that name")
                #expect(wrongAuthority.contains("\(strangers.authority) (zookeeper.cacert)"), "\(wrongAuthority)")
                #expect(wrongAuthority.contains(address[0]), "\(wrongAuthority)")

                let none = await refusal(
                    try encrypted.open(address, root: root()) {
                        $0.certificateFile = nil
                        $0.keyFile = nil
                    }, saying: "zookeeper.cert")
                #expect(none.contains("zookeeper.cert"), "\(none)")

                let foreign = await refusal(
                    try encrypted.open(address, root: root()) {
                        $0.certificateFile = stranger.certificate
                        $0.keyFile = stranger.key
                    }, saying: "zookeeper.cert")
                #expect(foreign.contains("zookeeper.cert"), "\(foreign)")

                let plain = await refusal(
                    try encrypted.open(encrypted.ensemble.addresses, root: root()), saying: "secureClientPort")
                #expect(plain.contains("secureClientPort"), "\(plain)")

                // These servers do not check certificates, so clients need none.
                let trusting = try encrypted.open(address, root: root()) {
                    $0.authorityFile = strangers.authority
                    $0.verifies = false
                    $0.verifiesNames = false
                }
                _ = try await session(trusting)
                await trusting.close()
            }

            @Test func serversMustHaveGoodCertificates() async throws {
                let encrypted = try await EncryptedEnsemble.shared
                for (name, alternatives, days, sign) in [
                    ("elsewhere", "DNS:elsewhere.example", 1, "for another host"),
                    ("expired", "IP:127.0.0.1", -1, "its certificate expired on"),
                ] {
                    let pair = try encrypted.certificates.make(name, alternatives: alternatives, days: days)
                    let server = try await ZooKeeperServer.standalone(
                        encryption: .init(authority: encrypted.certificates.authority, pair: pair.both))
                    defer { server.stop() }
                    let why = await refusal(try encrypted.open([server.secureAddress], root: root()), saying: sign)
                    #expect(why.contains(sign), "\(why)")
                    guard days > 0 else { continue }
                    // The authority alone vouches for it where that is enough.
                    let lenient = try encrypted.open([server.secureAddress], root: root()) { $0.verifiesNames = false }
                    _ = try await session(lenient)
                    await lenient.close()
                }
            }

            @Test func namesAreCheckedAsTheyAreConfigured() async throws {
                let encrypted = try await EncryptedEnsemble.shared
                let port = try #require(encrypted.ensemble.servers.first).peer.securePort
                let store = try encrypted.open(["localhost:\(port)"], root: root())
                _ = try await session(store)
                await store.close()
            }

            @Test func filesThatCannotBeUsedAreNamed() async throws {
                let encrypted = try await EncryptedEnsemble.shared
                let certificates = encrypted.certificates
                func problem(_ change: (inout EncryptionSettings) -> Void) -> SettingProblem? {
                    var settings = encrypted.settings
                    change(&settings)
                    do throws(SettingProblem) {
                        _ = try EncryptionContext(settings)
                        return nil
                    } catch {
                        return error
                    }
                }
                #expect(problem { _ in } == nil)
                let missing = problem { $0.authorityFile = "/nonexistent/ca.pem" }
                #expect(missing?.key == "cacert" && missing?.message.contains("/nonexistent/ca.pem") == true)
                let empty = certificates.directory + "/empty"
                try writeFile(empty, "nothing\n")
                #expect(problem { $0.certificateFile = empty }?.message.contains("contains no certificate") == true)
                #expect(problem { $0.keyFile = empty }?.key == "key")
                let expired = try certificates.make("late", days: -1)
                let late = problem {
                    $0.certificateFile = expired.certificate
                    $0.keyFile = expired.key
                }
                #expect(late?.message.contains("has expired") == true)
                let other = try certificates.make("other")
                #expect(problem { $0.keyFile = other.key }?.message.contains("belong together") == true)

                let locked = try certificates.make("locked", password: "open sesame")
                let without = problem {
                    $0.certificateFile = locked.certificate
                    $0.keyFile = locked.key
                }
                #expect(without?.message.contains("set key_password") == true, "\(without as Any)")
                let wrong = problem {
                    $0.certificateFile = locked.certificate
                    $0.keyFile = locked.key
                    $0.keyPassword = Secret("wrong words")
                }
                #expect(wrong?.message.contains("check key_password") == true)
                #expect(wrong?.message.contains("wrong words") == false)
                let store = try encrypted.open(encrypted.ensemble.secureAddresses, root: root()) {
                    // Certificate and key are in one file, because no key is configured.
                    $0.certificateFile = locked.both
                    $0.keyFile = nil
                    $0.keyPassword = Secret("open sesame")
                }
                _ = try await session(store)
                await store.close()
            }

            @Test func nobodyElseGetsThroughTheForwarder() async throws {
                let encrypted = try await EncryptedEnsemble.shared
                let lines = Mutex<[String]>([])
                let logger = Logger(label: "test") { _ in LineLog { line in lines.withLock { $0.append(line) } } }
                let store = try encrypted.open(encrypted.ensemble.secureAddresses, root: root(), logger: logger)
                let session = try await session(store)
                let entrance = try #require(store.route.addresses().first)
                // We ourselves may ask.
                #expect(fourLetters("srvr", host: entrance.host, port: entrance.port)?.contains("Mode: ") == true)
                // Another process of the same user may not.
                let (_, output) = try runShell(
                    """
                    exec timeout 30 bash -c 'exec 3<>/dev/tcp/\(entrance.host)/\(entrance.port); echo srvr >&3; cat <&3' 2>/dev/null
                    """)
                #expect(output == "")
                #expect(
                    await eventually(within: patience) {
                        lines.withLock { $0 }.contains { $0.contains("another process") }
                    })
                #expect(await commit(store, .create("members/pg1", bytes("{}"), .session(session.id))).isCommitted)
                #expect(await session.isProvable(holding: false))
                await store.close()
                // The port is gone with the store.
                #expect(
                    await eventually(within: patience) {
                        fourLetters("srvr", host: entrance.host, port: entrance.port) == nil
                    })
            }

            @Test func certificatesAreIdentitiesInAccessLists() async throws {
                let encrypted = try await EncryptedEnsemble.shared
                let other = try encrypted.certificates.make("somebody")
                let root = "/tls\(nextNumber())/demo/"
                let address = encrypted.ensemble.secureAddresses
                let owner = try openZooKeeper(encrypted: address, root: root) {
                    $0.encryption = encrypted.settings
                    $0.accessList = [AccessRule(scheme: "x509", identity: "CN=member", permissions: .all)]
                }
                let session = try await session(owner)
                #expect(await commit(owner, .create("leader", bytes("pg1"), .session(session.id))).isCommitted)
                #expect(await session.isProvable(holding: true))
                let stranger = try encrypted.open(address, root: root) {
                    $0.certificateFile = other.certificate
                    $0.keyFile = other.key
                }
                await #expect { _ = try await stranger.read(.all, .linearizable, within: patience) } throws: {
                    ($0 as? StoreError)?.code == .notAuthorized
                }
                await stranger.close()
                // `acl: creator` says the same without spelling it out.
                let creatorRoot = "/tls\(nextNumber())/demo/"
                let creator = try openZooKeeper(encrypted: address, root: creatorRoot) {
                    $0.encryption = encrypted.settings
                    $0.accessList = [.creator]
                }
                #expect(await commit(creator, .put("config", bytes("{}"), .permanent)).isCommitted)
                let again = try encrypted.open(address, root: creatorRoot)
                #expect(try await again.read(.all, .linearizable, within: patience).text("config") == "{}")
                await again.close()
                await creator.close()
                await owner.close()
            }

            @Test(arguments: ["", "CN=somebody"])
            func `with x509 in auth_data, the identity is still the certificate's`(_ value: String) async throws {
                let encrypted = try await EncryptedEnsemble.shared
                let mark = SourceMark(source: "c.yml")
                func text(_ text: String) -> ConfigurationNode { .init(.scalar(text: text, isPlain: false), at: mark) }
                func map(_ pairs: KeyValuePairs<String, ConfigurationNode>) -> ConfigurationNode {
                    .init(.map(pairs.map { .init(key: $0.key, keyMark: mark, value: $0.value) }), at: mark)
                }
                let section = map(["hosts": text("zk1"), "auth_data": map(["x509": text(value)])])
                let configured = try #require(ZooKeeperSettings.read(section, path: "zookeeper").settings)
                let root = "/tls\(nextNumber())/demo/"
                let store = try openZooKeeper(encrypted: encrypted.ensemble.secureAddresses, root: root) {
                    $0.encryption = encrypted.settings
                    $0.credentials = configured.credentials
                    $0.accessList = [AccessRule(scheme: "x509", identity: "CN=member", permissions: .all)]
                }
                _ = try await session(store)
                #expect(await commit(store, .put("config", bytes("{}"), .permanent)).isCommitted)
                #expect(try await store.read(.all, .linearizable, within: patience).text("config") == "{}")
                await store.close()
            }
        }
    }

    /// A log of lines.
    struct LineLog: LogHandler {
        var metadata: Logger.Metadata = [:]
        var logLevel = Logger.Level.debug
        let write: @Sendable (String) -> Void

        init(_ write: @escaping @Sendable (String) -> Void) {
            self.write = write
        }

        subscript(metadataKey key: String) -> Logger.Metadata.Value? {
            get { metadata[key] }
            set { metadata[key] = newValue }
        }

        func log(event: LogEvent) { write("\(event.level): \(event.message)") }
    }
#endif
