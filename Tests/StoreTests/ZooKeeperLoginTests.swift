#if ZooKeeper
    import ClusterModel
    import ConfigurationTree
    import PluginInterfaces
    import StoreConformance
    import SystemServices
    import TestServers
    import Testing

    @testable import ZooKeeperStore

    extension ZooKeeperInTurn {
        /// With DIGEST-MD5. Kerberos needs a KDC: `Tests/run.sh extras`.
        @Suite(.serialized) struct ZooKeeperLoginTests {
            private static let server = Task {
                var options = ZooKeeperServer.Options(tick: 100, extra: longSessions)
                options.login = .init(
                    module:
                        #"org.apache.zookeeper.server.auth.DigestLoginModule required user_pg="s3cret" user_solr="other";"#,
                    properties: ["zookeeper.fips-mode=false"])
                let server = try ZooKeeperServer(try .init(), options: options)
                try server.start()
                try await server.waitUntilServing()
                return server
            }

            private func open(_ address: String, _ root: String, as user: String?, _ password: String = "")
                -> ZooKeeperClusterStore
            {
                openZooKeeper([address], root: root) { settings in
                    settings.sasl = user.map {
                        SASLSettings(source: .given(.password(user: $0, password: Secret(password))))
                    }
                    settings.accessList = [.creator]
                }
            }

            private func refusal(_ store: ZooKeeperClusterStore) async -> String {
                let error = await #expect(throws: StoreError.self) {
                    try await store.read(.all, .linearizable, within: patience)
                }
                await store.close()
                return error?.description ?? ""
            }

            @Test(arguments: ZooKeeperStoreConformance.cases) func conformsAfterALogin(_ storeCase: StoreCase)
                async throws
            {
                let address = try await Self.server.value.address
                let root = "/service/case\(nextNumber())/"
                try await storeCase.run(
                    StoreUnderTest(
                        makeStore: { open(address, root, as: "pg", "s3cret") }, lifetime: .seconds(4),
                        expiryLateness: patience, signalLateness: signalPatience, endsWithoutRenewal: false))
            }

            @Test func `only the members' identity gets at the nodes, and the others hear why`() async throws {
                let address = try await Self.server.value.address
                let root = "/service/case\(nextNumber())/"
                let member = open(address, root, as: "pg", "s3cret")
                _ = try await member.openSession(
                    SessionRequest(lifetime: longLease, name: "pg1"), within: patience)
                let outcome = await member.commit(
                    StoreTransaction(
                        id: TransactionID(nextNumber()), compares: [], writes: [.put("config", [0x31], .permanent)]),
                    within: patience)
                #expect(outcome.isCommitted, "\(outcome)")
                let findings = await member.findings(within: patience).map(\.text)
                await member.close()
                #expect(findings.contains("authenticated to \(address) as pg"), "\(findings)")
                #expect(findings.contains("only the identities in their access lists may change the nodes"))
                #expect(await refusal(open(address, root, as: "solr", "other")).contains("must list the SASL identity"))
                let wrong = await refusal(open(address, root, as: "pg", "guessed"))
                #expect(wrong.contains("refused the login as 'pg'") && !wrong.contains("guessed"), "\(wrong)")
            }

            /// Only a connection's first request is answered, and that need not be the caller's.
            @Test func `every read without a login hears that one is required`() async throws {
                let address = try await Self.server.value.address
                for _ in 1...20 {
                    let store = open(address, "/service/none/", as: nil)
                    for _ in 1...3 {
                        let error = await #expect(throws: StoreError.self) {
                            try await store.read(.all, .linearizable, within: patience)
                        }
                        #expect(error?.description.contains("requires a login with SASL") == true)
                    }
                    await store.close()
                }
            }

            @Test func `a refusal explains lost connections until it is old, or another answer comes`() {
                let (admission, start) = (Admission(), SystemClock.now())
                admission.note(.connectionLoss, at: start)
                #expect(admission.answer(at: start) == nil)
                admission.note(.loginRequired, at: start)
                admission.note(.connectionLoss, at: start)
                #expect(admission.answer(at: start + .seconds(1)) == .loginRequired)
                #expect(admission.answer(at: start + Admission.refusalLifetime) == nil)
                admission.note(.noNode, at: start + .seconds(1))
                #expect(admission.answer(at: start + .seconds(60)) == .noNode)
            }

            @Test func `a refusal before the password was used does not blame it`() throws {
                let exchange = DigestExchange(user: "pg", password: Secret("s3cret"))
                _ = try exchange.step([])
                #expect(exchange.refusal.contains("-Dzookeeper.fips-mode=false"))
                #expect(!exchange.refusal.contains("check the password"))
                _ = try exchange.step(Array(#"realm="zk-sasl-md5",nonce="abc""#.utf8))
                #expect(exchange.refusal.contains("check the password"))
            }

            @Test func `a server without SASL is named`() async throws {
                let address = try await SharedZooKeeper.shared.server().address
                #expect(await refusal(open(address, "/service/none/", as: "pg", "s3cret")).contains("has no SASL"))
            }
        }
    }
#endif
