#if ZooKeeper
    import ClusterModel
    import PluginInterfaces

    /// Sends a transaction on one connection. Repeats it only if the server refused it as a whole.
    struct Committer {
        let store: ZooKeeperClusterStore
        let connection: ZooKeeperConnection
        let live: Live
        let deadline: Instant

        /// How often a transaction may be planned: once, again after a wrong guess, again after missing parents.
        private static let rounds = 4

        func commit(_ transaction: StoreTransaction) async -> CommitOutcome {
            let paths = store.paths
            let reader = ZooKeeperReader(handle: live.handle, paths: paths, deadline: deadline)
            let keys = TransactionPlan.keysToRead(transaction, member: paths.member)
            var lastRefusal: StoreCompare?
            for _ in 0..<Self.rounds {
                var plan: TransactionPlan
                let mark: [UInt8]?
                do throws(CallFailure) {
                    let found = keys.isEmpty ? [:] : try await reader.nodes(keys)
                    mark = try await store.mark(for: transaction, found: found, reader)
                    do throws(TransactionPlan.Refusal) {
                        plan = try TransactionPlan(
                            transaction, found: found, member: paths.member, path: paths.path)
                    } catch {
                        return .refused(error.compare)
                    }
                } catch {
                    // This only read; the transaction itself was not sent.
                    return .notSent(explain(error))
                }
                if plan.steps.isEmpty { return .committed(StoreRevision(number: store.newest), [:]) }
                if let mark {
                    plan.steps.append(TransactionPlan.Step(operation: .set(path: paths.base, value: mark, version: -1)))
                }
                if plan.size > store.limits.bytesPerTransaction {
                    return .notSent(StoreError(.tooLarge, "a transaction of about \(plan.size) bytes is too large"))
                }
                guard SystemClock.now() < deadline else {
                    return .notSent(StoreError(.timedOut, "no time was left to send the transaction"))
                }
                switch await send(plan) {
                case .done(let outcome):
                    guard case .committed = outcome else { return outcome }
                    if let mark { await store.closeNodes(mark, live.handle, until: deadline) }
                    await store.removeClosedNodes(after: transaction, reader)
                    return outcome
                case .planAgain(let compare): lastRefusal = compare
                case .missingParents(let path, let compare):
                    lastRefusal = compare
                    if let error = await createAncestors(of: path) { return .notSent(error) }
                }
            }
            return .refused(lastRefusal)
        }

        private enum Round {
            case done(CommitOutcome)
            /// Refused as a whole, because a node was created or deleted since it was read.
            case planAgain(StoreCompare?)
            case missingParents(String, StoreCompare?)
        }

        private func send(_ plan: TransactionPlan) async -> Round {
            let operations = plan.steps.map(\.operation)
            let reply = connection.submit(operations, live)
            // Send the read directly after it on the same connection, so that one round trip is enough.
            let created = plan.steps.compactMap { step -> (String, PendingReply<NodeStat>)? in
                guard case .create(let path, _, _) = step.operation, !plan.deletes(path) else { return nil }
                return (path, live.handle.exists(path, watch: false))
            }
            switch await reply.wait(until: deadline) {
            case .success(let stats):
                return .done(await committed(plan, stats, created))
            case .failure(let failure):
                return judge(failure, plan)
            }
        }

        private func committed(
            _ plan: TransactionPlan, _ stats: [NodeStat?], _ created: [(String, PendingReply<NodeStat>)]
        ) async -> CommitOutcome {
            var versions: [StoreKey: EntryVersion] = [:]
            var newest: UInt64 = 0
            for (step, stat) in zip(plan.steps, stats) {
                guard let stat, let key = store.paths.key(step.operation.path) else { continue }
                versions[key] = stat.entryVersion
                newest = max(newest, stat.modified)
            }
            for (path, reply) in created {
                // The server does not return the versions of created nodes. If this read fails or shows a later
                // version, the key is omitted from the result; the transaction is committed anyway.
                guard case .success(let stat) = await reply.wait(until: deadline), let key = store.paths.key(path)
                else { continue }
                let isOurs = !plan.creates(path, ephemeral: true) || stat.ownerSession == live.session
                guard isOurs, versions[key] != nil || stat.version == 0 else { continue }
                if versions[key] == nil { versions[key] = stat.entryVersion }
                newest = max(newest, stat.created)
            }
            store.noteCommit(newest)
            return .committed(StoreRevision(number: max(newest, store.newest)), versions)
        }

        private func judge(_ failure: CallFailure, _ plan: TransactionPlan) -> Round {
            let step = failure.operation.flatMap { plan.steps.indices.contains($0) ? plan.steps[$0] : nil }
            switch (failure.stage, failure.code) {
            case (.notSent, _):
                return .done(.notSent(explain(failure)))
            case (.unknown, _):
                return .done(.unknown(explain(failure)))
            case (.answered, .noNode):
                if let step, case .create(let path, _, _) = step.operation {
                    return .missingParents(path, step.compare)
                }
                return step?.isGuess == true ? .planAgain(step?.compare) : .done(.refused(step?.compare))
            case (.answered, .nodeExists), (.answered, .badVersion):
                return step?.isGuess == true ? .planAgain(step?.compare) : .done(.refused(step?.compare))
            case (.answered, .notEmpty):
                return .done(.refused(step?.compare))
            case (.answered, _):
                // Not authorized, invalid access list, quota, throttled, session moved: the server refused it as a whole.
                return .done(.notSent(explain(failure, of: step?.operation)))
            }
        }

        /// Creates the missing parent of a node, and its parents as far as they are missing. It touches no other node, because
        /// a tenant may have no rights above its chroot. Returns the error if this fails.
        private func createAncestors(of path: String) async -> StoreError? {
            guard let parent = KeyPaths.ancestors(path).last else { return nil }
            let route = store.route
            let rules =
                store.paths.contains(parent)
                ? route.accessList : route.access.listOfSharedParent(with: route.credentials)
            var result = await live.handle.createDirectory(parent, rules).wait(until: deadline)
            if case .failure(let failure) = result, failure.code == .noNode {
                if let error = await createAncestors(of: parent) { return error }
                result = await live.handle.createDirectory(parent, rules).wait(until: deadline)
            }
            guard case .failure(let failure) = result, failure.code != .nodeExists else { return nil }
            return explain(failure, of: .create(path: parent, value: [], isEphemeral: false))
        }

        /// - Parameter operation: the one that the server has refused, if it says so.
        private func explain(_ failure: CallFailure, of operation: Operation? = nil) -> StoreError {
            guard case .create(let path, _, _)? = operation else {
                let path = operation?.path ?? store.paths.base
                return store.explain(failure, "write to \(path)", connection, live.generation)
            }
            if failure.code == .notAuthorized {
                let refusal = store.refusal(toCreate: path)
                return StoreError(.notAuthorized, "\(refusal.text); \(refusal.remedy)")
            }
            return store.explain(failure, "create \(path)", connection, live.generation)
        }
    }

    extension TransactionPlan {
        /// Whether the plan deletes a node in the end.
        fileprivate func deletes(_ path: String) -> Bool {
            if case .delete? = steps.last(where: { $0.operation.path == path })?.operation { return true }
            return false
        }

        fileprivate func creates(_ path: String, ephemeral: Bool) -> Bool {
            steps.contains {
                if case .create(path, _, ephemeral) = $0.operation { return true }
                return false
            }
        }
    }
#endif
