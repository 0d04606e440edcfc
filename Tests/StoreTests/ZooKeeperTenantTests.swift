#if ZooKeeper
    import ClusterModel
    import ConfigurationTree
    import PluginInterfaces
    import StoreConformance
    import TestServers
    import Testing

    @testable import ZooKeeperStore

    /// A client that may touch only its chroot. From ZooKeeper 3.9 on, it cannot even see whether the parents exist.
    @Suite struct ZooKeeperTenantTests {
        private static let server = Task {
            let server = try await ZooKeeperServer.standalone(tick: 100, extra: longSessions + ["enforceQuota=true"])
            try await onThread {
                try server.administer(
                    "addauth digest db:d", "create /teams", "create /teams/db '' auth::cdrw",
                    "create /teams/small '' auth::cdrw",
                    "create /teams/shared '' world:anyone:r", "setquota -N 4 /teams/small")
                try server.administer(
                    "addauth digest owner:o", "setAcl /teams auth::cdrwa", "setAcl /zookeeper auth::cdrwa",
                    "setAcl / auth::cdrwa")
            }
            return server
        }

        private static func open(_ server: ZooKeeperServer, chroot: String, root: String = "/service/demo/")
            -> ZooKeeperClusterStore
        {
            openZooKeeper([server.address], root: root) {
                $0.chroot = chroot
                $0.credentials = [Credential(scheme: "digest", secret: Secret("db:d"))]
                $0.accessList = [.creator]
            }
        }

        private func put(_ key: StoreKey, in store: ZooKeeperClusterStore) async -> CommitOutcome {
            let write = StoreTransaction(
                id: TransactionID(nextNumber()), compares: [], writes: [.put(key, [0x31], .permanent)])
            return await store.commit(write, within: patience)
        }

        private func refusal(of key: StoreKey, in store: ZooKeeperClusterStore) async throws -> StoreError {
            let outcome = await put(key, in: store)
            guard case .notSent(let error) = outcome else { throw CaseFailure("\(outcome)") }
            return error
        }

        @Test(arguments: ZooKeeperStoreConformance.cases) func conformsInAChroot(_ storeCase: StoreCase) async throws {
            let server = try await Self.server.value
            let root = "/service\(nextNumber())/demo/"
            try await storeCase.run(
                StoreUnderTest(
                    makeStore: { Self.open(server, chroot: "/teams/db", root: root) }, lifetime: .seconds(4),
                    expiryLateness: patience, signalLateness: signalPatience, endsWithoutRenewal: false))
        }

        @Test func `a quota is named with the key that it refuses`() async throws {
            let store = Self.open(try await Self.server.value, chroot: "/teams/small")
            #expect(await put("config", in: store).isCommitted)
            let error = try await refusal(of: "sync", in: store)
            #expect(error.code == .noSpace && error.message.contains("/teams/small/service/demo/sync"), "\(error)")
            let findings = await store.tenancyFindings(within: patience)
            #expect(findings.map(\.grade) == [.error, .warning], "\(findings)")
            #expect(findings.last?.text.contains("4 of the 4 nodes") == true, "\(findings)")
            await store.close()
        }

        @Test func `a closed parent is named, also before the first start`() async throws {
            let store = Self.open(try await Self.server.value, chroot: "/teams/shared")
            let text = "cannot create /teams/shared/service: the access list of /teams/shared does not allow this"
            #expect(await store.tenancyFindings(within: patience).map(\.text) == [text])
            let error = try await refusal(of: "config", in: store)
            #expect(error.code == .notAuthorized && error.message.hasPrefix(text), "\(error)")
            await store.close()
        }

        @Test func `the check of the rights changes nothing`() async throws {
            let store = Self.open(try await Self.server.value, chroot: "/teams/db", root: "/checked/demo/")
            for key in ["config", "members/pg2", "members/pg1", "sync"] {
                let before = try await store.read(.all, .linearizable, within: patience).entries
                #expect(await store.tenancyFindings(within: patience) == [])
                #expect(try await store.read(.all, .linearizable, within: patience).entries == before)
                #expect(await put(key, in: store).isCommitted)
            }
            await store.close()
        }

        @Test func `a removed cluster does not look like an ensemble that has lost its data`() async throws {
            let server = try await Self.server.value
            let first = Self.open(server, chroot: "/teams/db", root: "/removed/demo/")
            #expect(await put("config", in: first).isCommitted)
            let before = try await first.read(.all, .linearizable, within: patience).revision
            await first.close()
            _ = try await onThread { try server.administer("addauth digest db:d", "deleteall /teams/db/removed") }
            let second = Self.open(server, chroot: "/teams/db", root: "/removed/demo/")
            let after = try await second.read(.all, .linearizable, within: patience)
            #expect(after.entries.isEmpty && after.isCut && after.revision > before, "\(after)")
            await second.close()
        }
    }
#endif
