#if ZooKeeper
    import ClusterModel
    import PluginInterfaces
    import SystemServices

    /// What `doctor` reports about the access control lists (ACLs) of the cluster's nodes and their parents.
    extension ZooKeeperClusterStore {
        /// The nodes that were examined.
        private struct Survey {
            var existing: [String] = []
            /// Those that every client can change.
            var open: [String] = []
            /// The first one that could not be examined.
            var failed: String?
        }

        private static let mostNodes = 1000

        func accessFindings(within limit: Duration) async -> [StoreFinding] {
            let deadline = SystemClock.now() + limit
            guard let live = try? await connection().ready(until: deadline) else { return [] }
            let nodes = await Self.survey([paths.base], withChildren: true, live.handle, until: deadline)
            if route.access.follows(with: route.credentials), nodes.failed == nil {
                guard nodes.existing.contains(paths.path(Self.initialize)) else {
                    let text =
                        "a bootstrap protects the nodes with the password; to adopt a server, set zookeeper.acl: creator"
                    return [StoreFinding(.fine, text)]
                }
                _ = try? await read(.keys([Self.initialize]), .linearizable, within: deadline - SystemClock.now())
            }
            let createsOpenNodes = route.accessList.contains(where: \.isOpen)
            let protect = "authenticate the members, then set zookeeper.acl: creator"
            if let first = nodes.open.first {
                let existing = "run setAcl -R on \(paths.base) in zkCli.sh"
                return [
                    .openToAll(
                        first + (nodes.open.count > 1 ? " and other nodes of the cluster" : ""),
                        remedy: createsOpenNodes ? "\(protect), then \(existing)" : existing)
                ]
            }
            if createsOpenNodes {
                return [.openToAll("the nodes that this member creates in \(paths.base)", remedy: protect)]
            }
            if let failed = nodes.failed {
                return [
                    StoreFinding(
                        .warning, "cannot check who can change \(failed)", remedy: "run getAcl on it in zkCli.sh")
                ]
            }
            let fine = StoreFinding(.fine, "only the identities in their access lists may change the nodes")
            return await (nodes.existing.isEmpty ? [] : [fine]) + parentFindings(live.handle, until: deadline)
        }

        /// ACLs are not inherited, and a node with children cannot be deleted. So an open parent gives no access to an
        /// existing cluster, but it lets anybody create the node of a future one.
        private func parentFindings(_ handle: ZooKeeperHandle, until deadline: Instant) async -> [StoreFinding] {
            let parents = KeyPaths.ancestors(paths.base)
            let open = await Self.survey(parents, withChildren: false, handle, until: deadline).open
            if open.isEmpty { return [] }
            return [
                StoreFinding(
                    .warning,
                    "every client of the store can create nodes in \(open.joined(separator: " and ")), and can therefore plant the "
                        + "configuration of a cluster that is created there later",
                    remedy: "give each cluster a chroot, or list all their identities there: see docs/tasks/security.md"
                )
            ]
        }

        private static func survey(
            _ paths: [String], withChildren: Bool, _ handle: ZooKeeperHandle, until deadline: Instant
        ) async -> Survey {
            var survey = Survey()
            var waiting = paths[...]
            while let path = waiting.popFirst() {
                do throws(CallFailure) {
                    if try await handle.isOpen(path).wait(until: deadline).get() { survey.open.append(path) }
                    survey.existing.append(path)
                    guard withChildren else { continue }
                    let children = try await handle.children(path, watch: false).wait(until: deadline).get()
                    waiting += children.names.sorted().map { path + "/" + $0 }
                } catch {
                    if error.code != .noNode { survey.failed = survey.failed ?? path }
                }
                if survey.existing.count >= mostNodes || SystemClock.now() >= deadline {
                    survey.failed = survey.failed ?? waiting.first
                    break
                }
            }
            return survey
        }
    }
#endif
