#if ZooKeeper
    import ClusterModel
    import ConfigurationTree
    import PluginInterfaces
    import StoreConformance
    import TestServers
    import Testing

    @testable import ZooKeeperStore

    extension ZooKeeperInTurn {
        /// What `doctor` reports about the nodes of members that do not use SASL.
        @Suite struct ZooKeeperAccessTests {
            /// Creates a key, if one is given, and returns the warnings about access.
            private func warnings(_ root: String, isProtected: Bool, creating key: StoreKey? = nil) async throws
                -> [String]
            {
                let store = openZooKeeper([try await SharedZooKeeper.shared.server().address], root: root) {
                    $0.credentials = [Credential(scheme: "digest", secret: Secret("pg:s3cret"))]
                    if isProtected { $0.accessList = [.creator] }
                }
                _ = try await store.openSession(
                    SessionRequest(lifetime: longLease, name: "pg1"), within: patience)
                if let key {
                    let write = StoreTransaction(
                        id: TransactionID(nextNumber()), compares: [], writes: [.put(key, [0x31], .permanent)])
                    #expect(await store.commit(write, within: patience).isCommitted)
                }
                let findings = await store.accessFindings(within: patience)
                await store.close()
                return findings.filter { $0.grade != .fine }.map { String($0.text.prefix { $0 != "," }) }
            }

            @Test func `open nodes are reported, before and after they are created`() async throws {
                let base = "/open\(nextNumber())/demo"
                let start = "every client of the store can change"
                #expect(
                    try await warnings(base, isProtected: false)
                        == ["\(start) the nodes that this member creates in \(base)"])
                let open = ["\(start) \(base) and other nodes of the cluster"]
                #expect(try await warnings(base, isProtected: false, creating: "config") == open)
                // The setting does not change the nodes that exist.
                #expect(try await warnings(base, isProtected: true) == open)
            }

            @Test func `of a protected cluster, only the shared parent is reported`() async throws {
                let parent = "/parent\(nextNumber())"
                #expect(
                    try await warnings(parent + "/demo", isProtected: true, creating: "config")
                        == ["every client of the store can create nodes in \(parent)"])
                #expect(try await warnings("/closed\(nextNumber())", isProtected: true, creating: "config") == [])
            }
        }
    }
#endif
