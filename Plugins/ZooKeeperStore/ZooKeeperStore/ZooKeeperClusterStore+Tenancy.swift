#if ZooKeeper
    import ClusterModel
    import PluginInterfaces

    /// What `doctor` reports about the limits that an ensemble's owner has set.
    extension ZooKeeperClusterStore {
        func tenancyFindings(within limit: Duration) async -> [StoreFinding] {
            let deadline = SystemClock.now() + limit
            guard let live = try? await connection().ready(until: deadline) else { return [] }
            return await rightFindings(live.handle, until: deadline) + quotaFindings(live.handle, until: deadline)
        }

        /// Whether this member may create the cluster's nodes, or change those that exist.
        private func rightFindings(_ handle: ZooKeeperHandle, until deadline: Instant) async -> [StoreFinding] {
            let configuration = paths.path("config")
            let change = Operation.set(path: configuration, value: [], version: Self.impossibleVersion)
            if await Self.objection(to: change, handle, until: deadline) == .notAuthorized {
                let text = "cannot write to \(configuration): its access list does not allow this"
                return [StoreFinding(.error, text, remedy: accessRemedy)]
            }
            let member = paths.path(paths.member)
            for path in [member] + KeyPaths.ancestors(member).reversed() {
                let creation = Operation.create(path: path, value: [], isEphemeral: true)
                switch await Self.objection(to: creation, handle, until: deadline) {
                case .noNode?: continue
                case .notAuthorized?:
                    let refusal = refusal(toCreate: path)
                    return [StoreFinding(.error, refusal.text, remedy: refusal.remedy)]
                case .quotaExceeded?:
                    return [
                        StoreFinding(
                            .error, "cannot create \(path): \(ZooKeeperCode.quotaExceeded)", remedy: Quota.remedy)
                    ]
                default: return []
                }
            }
            return []
        }

        private static let impossibleVersion: Int32 = -2

        /// Why the server would refuse an operation. It has no effect, because the rest of its transaction cannot succeed.
        private static func objection(to operation: Operation, _ handle: ZooKeeperHandle, until deadline: Instant) async
            -> ZooKeeperCode?
        {
            let contradiction: [Operation] = [
                .check(path: operation.path, version: 1), .check(path: operation.path, version: 2),
            ]
            let result = await handle.multi([operation] + contradiction).wait(until: deadline)
            guard case .failure(let failure) = result, failure.operation == 0 else { return nil }
            return failure.code
        }

        /// An owner may hide the quotas, which is no finding.
        private func quotaFindings(_ handle: ZooKeeperHandle, until deadline: Instant) async -> [StoreFinding] {
            var found: [StoreFinding] = []
            for path in KeyPaths.ancestors(paths.path(paths.member)) {
                let limits = handle.get("/zookeeper/quota\(path)/zookeeper_limits", watch: false)
                let usage = handle.get("/zookeeper/quota\(path)/zookeeper_stats", watch: false)
                guard case .success(let limits) = await limits.wait(until: deadline),
                    case .success(let usage) = await usage.wait(until: deadline)
                else { continue }
                found += Quota(path: path, limits: limits.value, usage: usage.value).findings
            }
            return found
        }
    }
#endif
