#if Consul
    import ClusterModel
    import PluginInterfaces
    import StoreConformance
    import TestServers
    import Testing

    @testable import ConsulStore

    extension ConsulFailureTests {
        // MARK: Sessions

        @Test func theServersMinimumIsGrantedAndNobodyElseHasTheEntryBefore() async throws {
            let server = try await ConsulServer.standalone(sessionMinimum: "4s")
            defer { server.stop() }
            let root = root()
            let store = try openConsul([server.address], root: root)
            let other = try openConsul([server.address], root: root, member: "pg2")
            let long = try openConsul([server.address], root: root)
            #expect(try await open(long, lifetime: .seconds(30)).granted == .seconds(10))
            #expect(try await open(long, lifetime: .seconds(600)).granted == .seconds(60))
            for (shortest, expected) in [(5800, 10_000), (15_400, 15_400), (70_000, 60_000)] {
                let request = SessionRequest(
                    lifetime: .seconds(30), shortestLease: .milliseconds(shortest), name: "pg1")
                let opened = try await long.openSession(request, within: patience)
                #expect(opened.granted == .milliseconds(expected))
                let info = try JSONValue.parse(
                    #require(ConsulRequests.get("/v1/session/info/\(opened.id.text)", port: server.ports.http)))
                #expect(info.array?.first?["TTL"]?.string.flatMap(GoDuration.parse) == opened.granted)
                let delay = try #require(info.array?.first?["LockDelay"]?.integer)
                #expect(Duration.nanoseconds(delay) >= opened.granted)
            }
            await long.close()
            let rival = try await open(other)
            let begun = SystemClock.now()
            let session = try await open(store, lifetime: .seconds(4))
            #expect(session.granted == .seconds(4))
            #expect(await commit(store, .create("leader", bytes("pg1"), .session(session.id))).isCommitted)
            guard case .proven(let sent, let promised) = await session.renew(holding: true, within: patience) else {
                throw CaseFailure("not proven")
            }
            #expect(promised == sent + .seconds(4))
            // The servers keep the key no longer than these two values say.
            let info = try JSONValue.parse(
                #require(ConsulRequests.get("/v1/session/info/\(session.id.text)", port: server.ports.http)))
            #expect(info.array?.first?["TTL"]?.string.flatMap(GoDuration.parse) == .seconds(4))
            let lockDelay = Duration.nanoseconds(try #require(info.array?.first?["LockDelay"]?.integer))
            #expect(lockDelay >= .seconds(4) && lockDelay < .milliseconds(4500))
            var free: Instant?
            _ = try await eventually(within: patience) {
                if try await other.read(.all, .linearizable, within: patience)["leader"] != nil { return false }
                free = SystemClock.now()
                return true
            }
            // Twice the lifetime, and the lock delay.
            #expect(try #require(free) - begun > .milliseconds(7900))
            let outcome = await commit(
                other, if: [.absent("leader")], within: patience,
                .create("leader", bytes("pg2"), .session(rival.id)))
            let acquired = SystemClock.now()
            #expect(outcome.isCommitted)
            #expect(acquired - begun > .milliseconds(11900))
            #expect(acquired >= promised)
            await rival.close(abandon: false)
            await store.close()
            await other.close()
        }

        @Test func anEarlierInstanceCanDoNothingOnceItsSessionWasTakenUp() async throws {
            let server = try await SharedConsul.shared.server()
            let root = root()
            let first = try openConsul([server.address], root: root)
            let session = try await open(first)
            #expect(await commit(first, .create("leader", bytes("pg1"), .session(session.id))).isCommitted)
            guard case .proven = await session.renew(holding: true, within: patience) else {
                throw CaseFailure("not proven")
            }
            let second = try openConsul([server.address], root: root)
            let taken = try await open(second, resume: session.resumption)
            #expect(taken.isResumed)
            #expect(taken.granted == session.granted)
            let ours: [StoreCompare] = [.owner("leader", session.id)]
            #expect(await commit(first, if: ours, .put("status", bytes("1"), .permanent)).isRefused)
            #expect(await session.renew(holding: true, within: patience).isGone)
            #expect(await commit(first, if: ours, .put("status", bytes("1"), .permanent)).isRefused)
            #expect(await session.releaseLeader(within: patience).isRefused)
            #expect(try await second.read(.all, .linearizable, within: patience).text("leader") == "pg1")
            guard case .proven = await taken.renew(holding: true, within: patience) else {
                throw CaseFailure("not proven by the second")
            }
            #expect(await commit(second, if: ours, .put("status", bytes("2"), .permanent)).isCommitted)
            await first.close()
            await taken.close(abandon: false)
            await second.close()
        }

        @Test func aRenewalAfterTwoLifetimesDoesNotCount() async throws {
            var ledger = RenewalLedger(lifetime: .seconds(10), lastSent: Instant(nanoseconds: 0))
            func at(_ seconds: Double) -> Instant { Instant(nanoseconds: Int64(seconds * 1e9)) }
            #expect(ledger.count(sent: at(2.5), answered: at(2.6)) == at(12.5))
            // Sent in time, answered too late: the servers may have begun to end it.
            #expect(ledger.count(sent: at(22), answered: at(22.4)) == nil)
            // Renewals are this rare only for a session that holds nothing. The previous session's own renewals end
            // then.
            #expect(ledger.count(sent: at(19), answered: at(21)) == at(22.5) - .milliseconds(220))
            // A late answer to an older request says only what was true when that request was sent.
            #expect(ledger.count(sent: at(18), answered: at(21)) == at(28))
            #expect(ledger.lastSent == at(19))
            // What leads nothing goes without a proof for less than three quarters of a lifetime.
            #expect(ledger.isFresh(at: at(26)) && !ledger.isFresh(at: at(26.5)))
            #expect(ledger.expiry == at(29))
            #expect(!RenewalLedger(lifetime: .seconds(10), lastSent: at(0)).isFresh(at: at(1)))
        }

        @Test func everySecondProofStartsTheServersTimerAgain() {
            var ledger = RenewalLedger(lifetime: .seconds(10), lastSent: Instant(nanoseconds: 0))
            func at(_ seconds: Double) -> Instant { Instant(nanoseconds: Int64(seconds * 1e9)) }
            #expect(!ledger.needsTouch(at: at(2.5)))
            let doubtful = ledger.doubtfulFrom
            #expect(ledger.count(sent: at(2.5), answered: at(2.6), isTouched: false) == at(12.5))
            #expect(ledger.doubtfulFrom == doubtful)
            // Without a renewal nothing is proven beyond the end of the last one's effect.
            #expect(ledger.count(sent: at(15), answered: at(15.1), isTouched: false) == doubtful)
            #expect(ledger.needsTouch(at: at(5)))
            #expect(ledger.count(sent: at(16), answered: at(16.1)) == doubtful)
            #expect(ledger.doubtfulFrom == doubtful + .seconds(16))
            // After a failure, the next two have one.
            ledger.failed()
            for second in [17.0, 18] {
                #expect(ledger.needsTouch(at: at(second)))
                _ = ledger.count(sent: at(second), answered: at(second))
            }
            #expect(!ledger.needsTouch(at: at(19)))
        }

        @Test func whatAServerAloneMeansIsFound() throws {
            let server = try #require(ConsulSettings.endpoint("10.0.0.1:8500", isEncrypted: false))
            func found(_ knowsOthers: Bool, _ timeout: String?) -> Int {
                ConsulClusterStore.judge(server: server, knowsOthers: knowsOthers, electionTimeout: timeout).count
            }
            #expect(found(true, "1s") == 0)
            #expect(found(true, nil) == 0)
            #expect(found(false, "1s") == 1)
            #expect(found(false, "5s") == 2)
        }

        @Test func checksBindTheSessionToTheNode() async throws {
            let server = try await ConsulServer.standalone()
            defer { server.stop() }
            let port = server.ports.http
            let check = "{\"ID\":\"disk\",\"Name\":\"disk\",\"TTL\":\"600s\",\"Status\":\"critical\"}"
            _ = ConsulRequests.request("PUT", "/v1/agent/check/register", body: check, port: port)
            let root = root()
            let store = try openConsul([server.address], root: root) { $0.checks = ["disk"] }
            // The agent informs the servers a little later.
            var refusal: StoreError?
            _ = await eventually(within: patience) {
                do {
                    let session = try await self.open(store)
                    await session.close(abandon: false)
                } catch { refusal = error as? StoreError }
                return refusal?.message.contains("critical") ?? false
            }
            #expect(refusal?.code == .misconfigured)
            #expect(refusal?.message.contains("consul.checks") ?? false)
            _ = ConsulRequests.request("PUT", "/v1/agent/check/pass/disk", port: port)
            var session: (any StoreSession)?
            _ = await eventually(within: patience) {
                session = try? await self.open(store, lifetime: .seconds(60))
                return session != nil
            }
            let opened = try #require(session)
            let log = SignalLog(store)
            #expect(await commit(store, .create("leader", bytes("pg1"), .session(opened.id))).isCommitted)
            guard case .proven(_, let promised) = await opened.renew(holding: true, within: patience) else {
                throw CaseFailure("not proven")
            }
            let other = try openConsul([server.address], root: root, member: "pg2")
            let rival = try await open(other)
            // Consul ended the session long before the promised instant. Still, no other member can have the leader key
            // before.
            _ = ConsulRequests.request("PUT", "/v1/agent/check/fail/disk", port: port)
            #expect(await log.first(after: 0, within: signalPatience) { $0 == .sessionLost } != nil)
            #expect(SystemClock.now() < promised)
            #expect(await opened.renew(holding: true, within: patience).isGone)
            let isRefused = await eventually(within: patience) {
                await commit(
                    other, if: [.absent("leader")], within: .seconds(1),
                    .create("leader", bytes("pg2"), .session(rival.id))) == .refused(nil)
            }
            #expect(isRefused)
            let outcome = await commit(
                other, if: [.absent("leader")], within: patience * 2,
                .create("leader", bytes("pg2"), .session(rival.id)))
            #expect(outcome.isCommitted)
            #expect(SystemClock.now() >= promised)
            await other.close()
            await store.close()
        }

        @Test func whatAClosedSessionHadIsFreeAtOnce() async throws {
            let server = try await SharedConsul.shared.server()
            let root = root()
            let first = try openConsul([server.address], root: root)
            let session = try await open(first)
            let writes: [StoreWrite] = ["leader", "members/pg1"].map { .create($0, bytes("pg1"), .session(session.id)) }
            #expect(
                await first.commit(
                    StoreTransaction(id: TransactionID(nextNumber()), compares: [], writes: writes), within: patience
                ).isCommitted)
            await session.close(abandon: false)
            await first.close()
            // The lock delay of such a session is longer than these calls wait.
            let second = try openConsul([server.address], root: root)
            let again = try await open(second)
            #expect(
                await commit(second, .create("members/pg1", [], .session(again.id))).isCommitted)
            #expect(await commit(second, .create("leader", [], .session(again.id))).isCommitted)
            #expect(try await second.read(.all, .linearizable, within: patience).entries.count == 2)
            await again.close(abandon: false)
            await second.close()
        }

        // MARK: With Patroni in the same cluster

        @Test func patronisOwnRequestsAndOursSeeEachOther() async throws {
            let server = try await SharedConsul.shared.server()
            let port = server.ports.http
            let root = root()
            let tree = "/v1/kv" + root
            let store = try openConsul([server.address], root: root)
            let session = try await open(store)
            // Patroni creates a session and its member key, and takes the leader key with acquire.
            let created = try #require(
                ConsulRequests.request(
                    "PUT", "/v1/session/create",
                    body:
                        "{\"name\":\"demo-pg9\",\"ttl\":\"600.0s\",\"lockdelay\":\"0.001s\",\"behavior\":\"delete\",\"checks\":[]}",
                    port: port))
            let id = try #require(created.split(separator: "\"").map { String($0) }.last { $0.count == 36 })
            #expect(
                ConsulRequests.request("PUT", tree + "members/pg9?acquire=\(id)", body: "{}", port: port)?
                    .hasSuffix("true") == true)
            #expect(
                ConsulRequests.request("PUT", tree + "leader?acquire=\(id)", body: "pg9", port: port)?.hasSuffix("true")
                    == true)
            let seen = try await store.read(.all, .linearizable, within: patience)
            #expect(seen.text("leader") == "pg9")
            #expect(seen["leader"]?.owner == SessionID(id))
            #expect(seen["members/pg9"]?.owner == SessionID(id))
            let create = StoreWrite.create("leader", bytes("pg1"), .session(session.id))
            #expect(await commit(store, if: [.absent("leader")], create).isRefused)
            #expect(await commit(store, .put("leader", bytes("pg1"), .session(session.id))).isRefused)
            // Its release: delete by index.
            let index = try #require(seen["leader"]?.version.number)
            #expect(
                ConsulRequests.request("DELETE", tree + "leader?cas=\(index)", port: port)?.hasSuffix("true") == true)
            #expect(await commit(store, if: [.absent("leader")], create).isCommitted)
            // It cannot take ours, and takes it once we have released it.
            #expect(
                ConsulRequests.request("PUT", tree + "leader?acquire=\(id)", body: "pg9", port: port)?.hasSuffix(
                    "false")
                    == true)
            guard case .proven = await session.renew(holding: true, within: patience) else {
                throw CaseFailure("not proven")
            }
            #expect(await session.releaseLeader(within: patience).isCommitted)
            #expect(
                ConsulRequests.request("PUT", tree + "leader?acquire=\(id)", body: "pg9", port: port)?.hasSuffix("true")
                    == true)
            #expect(await session.renew(holding: true, within: patience).isGone)
            await session.close(abandon: false)
            await store.close()
        }

        @Test func theLargestValueFits() async throws {
            let server = try await SharedConsul.shared.server()
            let store = try openConsul([server.address], root: root())
            let big = [UInt8](repeating: 0xFE, count: store.limits.bytesPerValue)
            #expect(await commit(store, .put("history", big, .permanent)).isCommitted)
            #expect(
                try await store.read(.keys(["history"]), .linearizable, within: patience)["history"]?.value == big)
            // Two of them do not, and that is said before anything is sent.
            guard
                case .notSent(let error) = await commit(
                    store, .put("history", big, .permanent), .put("config", big, .permanent))
            else { throw CaseFailure("sent what is too large") }
            #expect(error.code == .tooLarge)
            // 64 operations are taken, of which a creation may need two.
            let names = (0..<60).map { "members/m\($0)" }
            let session = try await open(store)
            let writes = names.map { StoreWrite.put($0, bytes("{}"), .session(session.id)) }
            let outcome = await store.commit(
                StoreTransaction(id: TransactionID(nextNumber()), compares: [], writes: writes), within: patience)
            #expect(outcome.isCommitted)
            let creations = names.map { StoreWrite.create($0, bytes("{}"), .session(session.id)) }
            guard
                case .notSent = await store.commit(
                    StoreTransaction(id: TransactionID(nextNumber()), compares: [], writes: creations),
                    within: patience)
            else { throw CaseFailure("sent what is too much") }
            await session.close(abandon: false)
            await store.close()
        }

        @Test func aWrongDatacenterIsNamed() async throws {
            let server = try await SharedConsul.shared.server()
            let store = try openConsul([server.address], root: root()) { $0.datacenter = "nowhere" }
            await #expect { _ = try await self.open(store) } throws: {
                ($0 as? StoreError)?.code == .misconfigured && "\($0)".contains("consul.dc")
            }
            guard case .notSent = await commit(store, .put("config", [], .permanent)) else {
                throw CaseFailure("sent nowhere")
            }
            await store.close()
        }

        @Test func staleReadsForGlimpsesNeverGoBack() async throws {
            let server = try await SharedConsul.shared.server()
            let root = root()
            let store = try openConsul([server.address], root: root) { $0.consistency = .stale }
            let log = SignalLog(store)
            for number in 0..<10 {
                guard
                    case .committed(let revision, _) = await commit(
                        store, .put("config", bytes("\(number)"), .permanent))
                else { throw CaseFailure("not committed") }
                let snapshot = try await store.read(.all, .atLeast(revision), within: patience)
                #expect(snapshot.revision >= revision)
                #expect(snapshot.text("config") == "\(number)")
            }
            #expect(await log.first(after: 0, within: signalPatience) { $0.isNews } != nil)
            await store.close()
        }
    }
#endif
