#if canImport(Testing)
    import ClusterModel
    import PluginInterfaces
    import Testing

    /// More of sessions and signals.
    extension StoreCases {
        static func sessionsAreApart(_ test: StoreUnderTest) async throws {
            let one = try await StoreClient.open("pg1", on: test)
            let two = try await StoreClient.open("pg2", on: test)
            for client in [one, two] {
                let key = "members/\(client.name)"
                #expect(await client.commit(.create(key, bytes("{}"), .session(client.session.id))).isCommitted)
            }
            #expect(one.session.id != two.session.id)
            #expect(await two.acquireLeader().isCommitted)
            await one.close()
            let snapshot = try await two.read()
            #expect(snapshot["members/pg1"] == nil)
            #expect(snapshot["members/pg2"]?.owner == two.session.id)
            #expect(snapshot["leader"]?.owner == two.session.id)
            _ = try await two.proveLease(holding: true)
            await two.close()
        }

        /// The standbys may end the term of a silent leader (`takeover_after`). Its session lives on.
        static func endedByOthers(_ test: StoreUnderTest) async throws {
            let old = try await StoreClient.open("pg1", on: test)
            let next = try await StoreClient.open("pg2", on: test)
            #expect(await old.commit(.create("members/pg1", bytes("{}"), .session(old.session.id))).isCommitted)
            #expect(await old.commit(.put("members/pg1", bytes("{\"a\":1}"), .session(old.session.id))).isCommitted)
            #expect(await next.commit(.create("sync", bytes("{}"), .permanent)).isCommitted)
            #expect(await old.acquireLeader().isCommitted)
            _ = try await old.proveLease(holding: true)
            let seen = try await next.read()
            let leader = try #require(seen["leader"])
            let sync = try #require(seen["sync"])
            let unchanged: [StoreCompare] = [.version("leader", leader.version), .version("sync", sync.version)]
            #expect(
                await next.commit(
                    if: unchanged, .put("sync", bytes("{\"b\":1}"), .permanent), .delete("leader"),
                    .delete("members/pg1")
                ).isCommitted)
            #expect(await next.acquireLeader().isCommitted)
            let after = try await next.read()
            // It has happened, and cannot happen to the next leader.
            #expect(await next.commit(if: unchanged, .delete("leader")).isRefused)
            #expect(await old.session.renew(holding: true, within: StoreClient.limit).isGone)
            let ours: [StoreCompare] = [.owner("leader", old.session.id)]
            #expect(await old.commit(if: ours, .put("status", bytes("{}"), .permanent)).isRefused)
            #expect(await !old.session.releaseLeader(within: StoreClient.limit).isCommitted)
            #expect(try await next.read()["leader"] == after["leader"])
            _ = try await next.proveLease(holding: true)
            // Its session is as good as before.
            #expect(await old.commit(.create("members/pg1", bytes("{}"), .session(old.session.id))).isCommitted)
            _ = try await old.proveLease(holding: false)
            await old.close()
            await next.close()
        }

        static func renewedSessionLives(_ test: StoreUnderTest) async throws {
            let one = try await StoreClient.open("pg1", on: test)
            #expect(await one.acquireLeader().isCommitted)
            let entry = try #require(try await one.read()["leader"])
            let end = SystemClock.now() + one.session.granted * 2.5
            var promised = Instant.distantPast
            while SystemClock.now() < end {
                let (_, expiry) = try await one.proveLease(holding: true)
                // Within a term, a later promise is never shorter than an earlier one.
                #expect(expiry > promised || expiry > SystemClock.now())
                promised = max(promised, expiry)
                try await Task.sleep(for: one.session.renewalInterval)
            }
            #expect(try await one.proveLease(holding: true).notExpiredBefore > end)
            #expect(try await one.read()["leader"] == entry)
            await one.close()
        }

        static func clockOfLeases(_ test: StoreUnderTest) async throws {
            let client = try await StoreClient.open("pg1", on: test)
            #expect(await client.acquireLeader().isCommitted)
            _ = try await client.proveLease(holding: true)
            var proofs = 0
            for _ in 0..<5 {
                var before = SystemClock.now()
                let snapshot = try await client.read()
                #expect(snapshot.requestedAt >= before && snapshot.requestedAt <= SystemClock.now())
                before = SystemClock.now()
                switch await client.session.renew(holding: true, within: StoreClient.limit) {
                case .proven(let sent, let expiry):
                    // The wall clock cannot be used: if someone sets it, it shows any time.
                    #expect(sent >= before && sent <= SystemClock.now())
                    #expect(expiry <= SystemClock.now() + client.session.granted)
                    proofs += 1
                case .unknown: break
                case .gone(let why): throw CaseFailure("the session is gone: \(why)")
                }
            }
            #expect(proofs > 0)
            await client.close()
        }

        static func renewalsBesideWrites(_ test: StoreUnderTest) async throws {
            let client = try await StoreClient.open("pg1", on: test)
            let session = client.session.id
            #expect(await client.commit(.create("members/pg1", bytes("{}"), .session(session))).isCommitted)
            #expect(await client.acquireLeader().isCommitted)
            async let written: Void = {
                for number in 0..<40 {
                    let value = bytes("{\"n\":\(number)}")
                    #expect(await client.commit(.put("members/pg1", value, .session(session))).isCommitted)
                }
            }()
            for _ in 0..<40 {
                if case .gone(let why) = await client.session.renew(holding: true, within: StoreClient.limit) {
                    throw CaseFailure("the member's own writes ended its session: \(why)")
                }
            }
            await written
            _ = try await client.proveLease(holding: true)
            await client.close()
        }

        static func burstIsFollowed(_ test: StoreUnderTest) async throws {
            let writer = try await StoreClient.open("pg1", on: test)
            let follower = try await StoreClient.open("pg2", on: test)
            let rounds = 100
            // Reads as an agent does: once, and again after each signal.
            let following = Task { () -> Int in
                var seen = try await follower.readAgain("config")
                for await signal in follower.store.signals() where signal.isNews {
                    seen = try await follower.readAgain("config")
                    if seen == rounds { break }
                }
                return seen
            }
            for number in 1...rounds { try await writer.writeAgain("config", number) }
            let patience = Task {
                try await Task.sleep(for: test.signalLateness + StoreClient.limit)
                following.cancel()
            }
            #expect(try await following.value == rounds)
            patience.cancel()
            await writer.close()
            await follower.close()
        }
    }

    /// For cases about something else than lost connections, which a busy machine may cause.
    extension StoreClient {
        /// Writes a number, again if the outcome is unknown.
        fileprivate func writeAgain(_ key: StoreKey, _ number: Int) async throws {
            let deadline = SystemClock.now() + .seconds(60)
            while await !commit(.put(key, bytes(String(number)), .permanent)).isCommitted {
                if SystemClock.now() > deadline { throw CaseFailure("nothing can be written for a minute") }
                try await Task.sleep(for: .milliseconds(100))
            }
        }

        /// Reads a number, again after each failure; 0 if there is none.
        fileprivate func readAgain(_ key: StoreKey) async throws -> Int {
            let deadline = SystemClock.now() + .seconds(60)
            while true {
                do {
                    return Int(try await read().text(key) ?? "") ?? 0
                } catch {
                    if SystemClock.now() > deadline { throw error }
                    try await Task.sleep(for: .milliseconds(100))
                }
            }
        }
    }
#endif
