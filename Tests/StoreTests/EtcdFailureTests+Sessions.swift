#if Etcd
    import ClusterModel
    import PluginInterfaces
    import StoreConformance
    import Testing

    @testable import EtcdStore

    extension EtcdFailureTests {
        // MARK: Sessions and sizes

        @Test func aTransactionForALeaseThatIsGoneHasNoEffectAtAll() async throws {
            let server = try await SharedEtcd.shared.server()
            let store = try openEtcd([server.endpoint], root: roots())
            let session = try await session(store)
            let log = SignalLog(store)
            let lease = try #require(LeaseID(text: session.id.text))
            try await server.call("/v3/lease/revoke", ["ID": .string(String(lease.number))])
            let outcome = await store.commit(
                transaction(
                    [.absent("leader")], .put("config", bytes("{}"), .permanent),
                    .create("leader", bytes("pg1"), .session(session.id))), within: patience)
            guard case .notSent(let error) = outcome else { throw CaseFailure("\(outcome)") }
            #expect(error.code == .sessionLost)
            #expect(try await store.read(.all, .linearizable, within: patience).entries.isEmpty)
            #expect(await log.first(after: 0, within: patience) { $0 == .sessionLost } != nil)
            #expect(await session.renew(holding: false, within: patience).isGone)
            await session.close(abandon: false)
            await store.close()
        }

        @Test func twoInstancesWithOneSession() async throws {
            let server = try await SharedEtcd.shared.server()
            let root = roots()
            let one = try openEtcd([server.endpoint], root: root)
            let first = try await session(one)
            let log = SignalLog(one)
            let mine = transaction([.absent("leader")], .create("leader", bytes("pg1"), .session(first.id)))
            #expect(await one.commit(mine, within: patience).isCommitted)
            #expect(await first.renew(holding: true, within: patience).isProven)
            let two = try openEtcd([server.endpoint], root: root)
            let second = try await session(two, resume: first.resumption)
            #expect(second.isResumed)
            #expect(second.id == first.id)
            // The first neither proves nor writes anything from now on.
            let write = transaction([.owner("leader", first.id)], .put("status", bytes("{}"), .permanent))
            let outcome = await one.commit(write, within: patience)
            guard case .notSent(let error) = outcome else { throw CaseFailure("\(outcome)") }
            #expect(error.code == .sessionLost)
            #expect(await first.renew(holding: true, within: patience).isGone)
            #expect(await log.first(after: 0, within: patience) { $0 == .sessionLost } != nil)
            #expect(await !first.releaseLeader(within: patience).isCommitted)
            // And its end does not end the second's.
            await first.close(abandon: false)
            #expect(await second.renew(holding: true, within: patience).isProven)
            #expect(await two.commit(write, within: patience).isCommitted)
            #expect(await second.releaseLeader(within: patience).isCommitted)
            await second.close(abandon: false)
            await one.close()
            await two.close()
        }

        @Test func aLateReleaseDoesNotMeetALaterTerm() async throws {
            let server = try await SharedEtcd.shared.server()
            let stalled = try FaultProxy(to: server)
            defer { stalled.close() }
            let root = roots()
            let store = try openEtcd([stalled.endpoint], root: root) { $0.usesProxies = true }
            let other = try openEtcd([server.endpoint], root: root)
            let session = try await session(store)
            let acquire = transaction([.absent("leader")], .create("leader", bytes("pg1"), .session(session.id)))
            #expect(await store.commit(acquire, within: patience).isCommitted)
            await stalled.set(.stalled)
            guard case .unknown = await session.releaseLeader(within: .seconds(1)) else {
                throw CaseFailure("not unknown")
            }
            // Someone else deletes the key, and the same session takes it again, before the release arrives.
            #expect(await other.commit(transaction([], .delete("leader")), within: patience).isCommitted)
            let key = EtcdKeys(root: root).encoded("leader")
            let lease = try #require(LeaseID(text: session.id.text))
            try await server.call(
                "/v3/kv/put",
                ["key": .string(key), "value": "cGcx", "lease": .string(String(lease.number))])
            let taken = try await other.read(.all, .linearizable, within: patience)["leader"]
            await stalled.set(.none)
            try await Task.sleep(for: .milliseconds(300))
            #expect(try await other.read(.all, .linearizable, within: patience)["leader"] == taken)
            await session.close(abandon: false)
            await store.close()
            await other.close()
        }

        @Test func severalPages() async throws {
            let server = try await SharedEtcd.shared.server()
            let root = roots()
            let store = try openEtcd([server.endpoint], root: root)
            let count = EtcdReader.pageSize + 40
            for start in stride(from: 0, to: count, by: 100) {
                let writes = (start..<min(count, start + 100)).map { StoreWrite.put("members/m\($0)", [1], .permanent) }
                let outcome = await store.commit(
                    StoreTransaction(id: TransactionID(nextNumber()), compares: [], writes: writes), within: patience
                )
                #expect(outcome.isCommitted, "\(outcome)")
            }
            let snapshot = try await store.read(.all, .linearizable, within: patience)
            #expect(snapshot.entries.count == count)
            #expect(snapshot.isCut)
            await store.close()
        }

        @Test func bigValues() async throws {
            let server = try await SharedEtcd.shared.server()
            let store = try openEtcd([server.endpoint], root: roots())
            let big = [UInt8](repeating: 7, count: store.limits.bytesPerValue)
            #expect(
                await store.commit(transaction([], .put("history", big, .permanent)), within: patience * 2).isCommitted)
            #expect(try await store.read(.all, .linearizable, within: patience * 2)["history"]?.value == big)
            // Both halves in one transaction, at the limit.
            let half = Array(big.prefix(store.limits.bytesPerTransaction / 2 - 2000))
            let two = transaction([], .put("a", half, .permanent), .put("b", half, .permanent))
            #expect(await store.commit(two, within: patience).isCommitted)
            let many = (0..<126).map { StoreWrite.put("members/m\($0)", [1], .permanent) }
            let outcome = await store.commit(
                StoreTransaction(id: TransactionID(nextNumber()), compares: [], writes: many), within: patience)
            #expect(outcome.isCommitted, "\(outcome)")
            await store.close()
        }
    }
#endif
