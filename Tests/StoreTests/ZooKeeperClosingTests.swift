#if ZooKeeper
    import ClusterModel
    import ConfigurationTree
    import LocalCluster
    import Logging
    import PluginInterfaces
    import StoreConformance
    import TestServers
    import Testing

    @testable import ZooKeeperStore

    extension ZooKeeperInTurn {
        /// Members that have a password, and no setting for the nodes' access lists.
        @Suite struct ZooKeeperClosingTests {
            private func member(_ root: String, password: String? = "pg:s3cret", stateDirectory: String? = nil)
                async throws
                -> ZooKeeperClusterStore
            {
                let address = try await SharedZooKeeper.shared.server().address
                var settings = ZooKeeperSettings(servers: [try #require(ZooKeeperSettings.server(address))])
                settings.connectTimeout = .seconds(10)
                settings.closesAtBootstrap = true
                settings.credentials = password.map { [Credential(scheme: "digest", secret: Secret($0))] } ?? []
                return try ZooKeeperClusterStore(
                    settings, paths: KeyPaths(root: root, chroot: "", memberName: "pg1"),
                    stateDirectory: stateDirectory,
                    logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
            }

            @discardableResult
            private func write(_ store: ZooKeeperClusterStore, _ writes: StoreWrite...) async -> Bool {
                await store.commit(
                    StoreTransaction(id: TransactionID(nextNumber()), compares: [], writes: writes), within: patience
                ).isCommitted
            }

            private func put(_ key: StoreKey) -> StoreWrite { .put(key, [0x31], .permanent) }

            /// The keys that a client without the password can change or create.
            private func openKeys(_ root: String, _ keys: [StoreKey]) async throws -> [StoreKey] {
                let stranger = try await member(root, password: nil)
                var open: [StoreKey] = []
                for key in keys where await write(stranger, put(key)) { open.append(key) }
                await stranger.close()
                return open
            }

            @Test(arguments: [true, false])
            func `only a bootstrap closes the nodes, also those of other members`(isBootstrap: Bool) async throws {
                let root = "/closing\(nextNumber())/demo"
                let (first, second) = (try await member(root), try await member(root))
                #expect(await write(second, put("members/pg2")))
                if isBootstrap { #expect(await write(first, .create("initialize", [], .permanent))) }
                #expect(await write(first, put("initialize"), put("config")))
                _ = try await second.read(.all, .linearizable, within: patience)
                #expect(await write(second, put("status")))
                let keys = ["config", "members/pg2", "members/pg3", "status", "failover"]
                #expect(try await openKeys(root, keys) == (isBootstrap ? [] : keys))
                for store in [first, second] { await store.close() }
            }

            private func bootstrap(_ store: ZooKeeperClusterStore) async {
                #expect(await write(store, .create("initialize", [], .permanent)))
                #expect(await write(store, put("initialize"), put("config")))
            }

            @Test(arguments: [true, false])
            func `a cluster with a new identifier stays closed, or open`(isClosed: Bool) async throws {
                let root = "/closing\(nextNumber())/demo"
                let (before, command, after) = (try await member(root), try await member(root), try await member(root))
                if isClosed { await bootstrap(before) } else { await write(before, put("initialize"), put("config")) }
                #expect(await write(command, .put("initialize", [0x32], .permanent), put("upgrade")))
                _ = try await after.read(.all, .linearizable, within: patience)
                #expect(await write(after, put("status")))
                let keys = ["config", "upgrade", "status"]
                #expect(try await openKeys(root, keys) == (isClosed ? [] : keys))
                for store in [before, command, after] { await store.close() }
            }

            /// A new root stands for a store that was emptied, or to which the cluster moves.
            @Test(arguments: [true, false])
            func `a member that remembers a closed cluster closes it again, and leaves room for others`(registers: Bool)
                async throws
            {
                let directory = try makeTemporaryDirectory("closing")
                defer { removeTree(directory) }
                let before = try await member("/closing\(nextNumber())/demo", stateDirectory: directory)
                await bootstrap(before)
                let parent = "/closing\(nextNumber())"
                let after = try await member(parent + "/demo", stateDirectory: directory)
                let forgetful = try await member(parent + "/demo")
                _ = try await after.openSession(SessionRequest(lifetime: longLease, name: "pg1"), within: patience)
                #expect(await write(registers ? after : forgetful, put("initialize"), put("config")))
                if !registers { _ = try await after.read(.all, .linearizable, within: patience) }
                #expect(try await openKeys(parent + "/demo", ["config", "failover"]) == [])
                #expect(try await openKeys(parent + "/other", ["config"]) == ["config"])
                for store in [before, after, forgetful] { await store.close() }
            }

            @Test(arguments: [true, false])
            func `a bootstrap that fails, or a cluster that is removed, leaves nothing closed`(isRemoved: Bool)
                async throws
            {
                let root = "/closing\(nextNumber())/demo"
                let store = try await member(root)
                #expect(await write(store, put("members/pg1")))
                if isRemoved {
                    await bootstrap(store)
                } else {
                    await write(store, .create("initialize", [], .permanent))
                }
                #expect(await write(store, .delete("initialize"), .delete("config"), .delete("members/pg1")))
                #expect(try await openKeys(root, ["config", "members/pg2"]) == ["config", "members/pg2"])
                await store.close()
            }
        }
    }
#endif
