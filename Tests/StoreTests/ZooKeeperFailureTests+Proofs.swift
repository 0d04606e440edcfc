#if ZooKeeper
    import ClusterModel
    import ConfigurationTree
    import PluginInterfaces
    import StoreConformance
    import TestServers
    import Testing

    @testable import ZooKeeperStore

    extension ZooKeeperFailureTests {
        // MARK: Proofs

        @Test func aProofIsATransactionThatChangesNothing() async throws {
            let server = try await ZooKeeperServer.standalone(tick: 200, extra: longSessions)
            defer { server.stop() }
            let store = openZooKeeper([server.address], root: root())
            let session = try await session(store)
            #expect(await commit(store, .create("members/pg1", bytes("{}"), .session(session.id))).isCommitted)
            // A renewal asks for the server's role if that is still unknown.
            let isAlone = await eventually(within: patience) {
                await session.isProvable(holding: false) && session.renewalInterval == session.granted / 4
            }
            #expect(isAlone)
            #expect(await commit(store, .create("leader", bytes("pg1"), .session(session.id))).isCommitted)
            let snapshot = try await store.read(.all, .linearizable, within: patience)
            let log = SignalLog(store)
            let before = try #require(server.zxid)
            let start = SystemClock.now()
            guard case .proven(let sent, let expiry) = await session.renew(holding: true, within: patience) else {
                throw CaseFailure("not proven")
            }
            #expect(expiry == sent + session.granted)
            #expect(sent >= start && sent <= SystemClock.now())
            #expect(server.zxid == before + 1)
            #expect(try await store.read(.all, .linearizable, within: patience).entries == snapshot.entries)
            #expect(await !log.has(.changed(nil)))
            await store.close()
        }

        @Test func heartbeatsAloneWriteNothing() async throws {
            let server = try await ZooKeeperServer.standalone(tick: 100, extra: ["syncLimit=1"] + longSessions)
            defer { server.stop() }
            let root = root()
            let store = openZooKeeper([server.address], root: root) {
                $0.tick = .milliseconds(100)
                $0.syncLimit = 1
            }
            let session = try await session(store, lifetime: .seconds(20))
            #expect(session.renewalInterval == session.granted / 10)
            #expect(await commit(store, .create("leader", bytes("pg1"), .session(session.id))).isCommitted)
            #expect(await commit(store, .create("members/pg1", bytes("{}"), .session(session.id))).isCommitted)
            let before = try #require(server.zxid)
            for _ in 0..<3 {
                guard case .proven(let sent, let expiry) = await session.renew(holding: true, within: patience)
                else {
                    throw CaseFailure("not proven")
                }
                // Three ticks and an interval less than the lifetime.
                #expect(expiry == sent + session.granted - .milliseconds(2300))
            }
            #expect(server.zxid == before)
            let hand = openZooKeeper([server.address], root: root, member: "hand")
            #expect(await commit(hand, .delete("leader")).isCommitted)
            #expect(await session.renew(holding: true, within: patience).isGone)
            #expect(await session.renew(holding: false, within: patience).isProven)
            await hand.close()
            await store.close()
        }

        @Test func ownWritesNeverLookLikeAStrangers() async throws {
            let server = try await SharedZooKeeper.shared.server()
            let store = openZooKeeper([server.address], root: root())
            let session = try await session(store)
            #expect(await commit(store, .create("members/pg1", bytes("{}"), .session(session.id))).isCommitted)
            #expect(await commit(store, .create("leader", bytes("pg1"), .session(session.id))).isCommitted)
            async let writes: Void = {
                for number in 0..<100 {
                    let value = bytes("{\"n\":\(number)}")
                    #expect(await self.commit(store, .put("members/pg1", value, .session(session.id))).isCommitted)
                }
            }()
            for _ in 0..<100 {
                switch await session.renew(holding: true, within: patience) {
                case .proven: break
                case .gone(let why): throw CaseFailure("gone: \(why)")
                case .unknown(let error): #expect(error.code == .timedOut)
                }
            }
            await writes
            #expect(await session.isProvable(holding: true))
            await store.close()
        }

        @Test func anOlderInstanceWithTheSameSessionProvesNothing() async throws {
            let server = try await SharedZooKeeper.shared.server()
            let root = root()
            let old = openZooKeeper([server.address], root: root)
            let oldSession = try await session(old, lifetime: .seconds(15))
            #expect(await commit(old, .create("members/pg1", bytes("{}"), .session(oldSession.id))).isCommitted)
            #expect(await commit(old, .create("leader", bytes("pg1"), .session(oldSession.id))).isCommitted)
            guard case .proven = await oldSession.renew(holding: true, within: patience) else {
                throw CaseFailure("not proven")
            }
            let new = openZooKeeper([server.address], root: root)
            let newSession = try await session(new, resume: oldSession.resumption)
            #expect(newSession.isResumed)
            #expect(newSession.id == oldSession.id)
            // The two clients take the connection from each other now. The older one must not prove anything any more.
            let isOver = await eventually(within: patience) {
                switch await oldSession.renew(holding: true, within: .seconds(1)) {
                case .gone(let why):
                    #expect(why.contains("another agent process"))
                    return true
                case .unknown: return false
                case .proven:
                    Issue.record("an older instance proved the session")
                    return true
                }
            }
            #expect(isOver)
            await oldSession.close(abandon: true)
            let isProven = await eventually(within: patience) {
                await newSession.renew(holding: true, within: .seconds(1)).isProven
            }
            #expect(isProven)
            await old.close()
            await new.close()
        }

        @Test func aSessionThatEndedWhileItsOwnerSleptIsNotResumed() async throws {
            let server = try await SharedZooKeeper.shared.server()
            let root = root()
            let store = openZooKeeper([server.address], root: root)
            let first = try await session(store, lifetime: .seconds(4))
            #expect(await commit(store, .create("leader", bytes("pg1"), .session(first.id))).isCommitted)
            let saved = try #require(first.resumption)
            #expect(saved.count == 28)
            await first.close(abandon: true)
            let watcher = openZooKeeper([server.address], root: root, member: "pg2")
            #expect(
                try await eventually(within: patience) {
                    try await watcher.read(.all, .linearizable, within: patience)["leader"] == nil
                })
            await watcher.close()
            let log = SignalLog(store)
            let second = try await session(store, resume: saved)
            #expect(!second.isResumed)
            #expect(second.id != first.id)
            // The end of the old session is part of the opening. If it were reported as a loss, it would look like the
            // new session's.
            #expect(await log.first(after: 0, within: .milliseconds(300)) { $0 == .sessionLost } == nil)
            await second.close(abandon: false)
            await store.close()
        }

        @Test func aSecondSessionDoesNotEndTheFirst() async throws {
            let server = try await SharedZooKeeper.shared.server()
            let root = root()
            let store = openZooKeeper([server.address], root: root)
            let first = try await session(store)
            #expect(await commit(store, .create("leader", bytes("pg1"), .session(first.id))).isCommitted)
            let second = try await session(store)
            #expect(second.id != first.id)
            let entry = try await store.read(.all, .linearizable, within: patience)["leader"]
            #expect(entry?.owner == first.id)
            await second.close(abandon: false)
            await store.close()
        }

        @Test func refusedCredentialsEndTheSessionForItsOwner() async throws {
            let server = try await SharedZooKeeper.shared.server()
            let store = openZooKeeper([server.address], root: root())
            let log = SignalLog(store)
            let session = try await session(store)
            store.currentConnection?.receive(.authenticationFailed)
            #expect(await log.first(after: 0, within: patience) { $0 == .sessionLost } != nil)
            #expect(await !session.renew(holding: false, within: .seconds(1)).isProven)
            await store.close()
        }

        @Test func aReaderNeedsNoSession() async throws {
            let server = try await SharedZooKeeper.shared.server()
            let root = root()
            let store = openZooKeeper([server.address], root: root)
            // Without a connection a call ends at once, and the first attempt to connect may fail.
            var isEmpty: Bool?
            _ = await eventually(within: patience) {
                isEmpty = try? await store.read(.all, .linearizable, within: patience).entries.isEmpty
                return isEmpty != nil
            }
            #expect(isEmpty == true)
            #expect(await commit(store, .put("failover", bytes("{}"), .permanent)).isCommitted)
            let outcome = await commit(store, .create("leader", bytes("x"), .session(SessionID("0x1"))))
            guard case .notSent(let error) = outcome else {
                throw CaseFailure("an entry for a strange session: \(outcome)")
            }
            #expect(error.code == .sessionLost)
            await store.close()
        }

        @Test func readsWhileTheClusterComesAndGoes() async throws {
            let server = try await SharedZooKeeper.shared.server()
            let root = root()
            let writer = openZooKeeper([server.address], root: root)
            let reader = openZooKeeper([server.address], root: root)
            async let writes: Void = {
                for number in 0..<40 {
                    let value = bytes(String(number))
                    let outcome = await self.commit(
                        writer, .put("config", value, .permanent), .put("members/a", value, .permanent),
                        .put("sync", value, .permanent))
                    #expect(outcome.isCommitted, "\(outcome)")
                    if number % 4 == 3 {
                        #expect(
                            await self.commit(writer, .delete("config"), .delete("members/a"), .delete("sync"))
                                .isCommitted)
                    }
                }
            }()
            var cuts = 0
            for _ in 0..<100 {
                let snapshot = try await reader.read(.all, .linearizable, within: patience)
                guard snapshot.isCut else { continue }
                cuts += 1
                #expect(snapshot.text("config") == snapshot.text("sync"))
                #expect(snapshot.text("config") == snapshot.text("members/a"))
                let some = try await reader.read(
                    .keys(["sync", "config", "leader"]), .linearizable, within: patience)
                if some.isCut { #expect(some.text("config") == some.text("sync")) }
            }
            await writes
            #expect(cuts > 0)
            let last = try await reader.read(.all, .linearizable, within: patience)
            #expect(last.isCut)
            await writer.close()
            await reader.close()
        }
    }
#endif
