import ClusterModel
import Foundation
import Logging
import PluginInterfaces
import TestServers
import Testing

@testable import PostgresControl

/// Two real servers: following, promotion, and the way back of an old primary.
@Suite(.serialized, .enabled(if: PostgresServer.isInstalled), .timeLimit(.minutes(5)))
struct ReplicationTests {
    /// Starts `a` as primary and `b` as its streaming standby.
    private func pair(_ a: TestServer, _ b: TestServer) async throws {
        try await a.initialize()
        try await a.start(.primary)
        try await a.operations.createRoles(within: .seconds(60))
        try await a.monitor.change(slots: [.create("b")], within: .seconds(60))
        _ = try await a.sql("CREATE TABLE public.t (n int)")
        try await b.clone(from: a)
        try await b.start(.standby(StandbySettings(upstream: a.endpoint, slotName: "b")))
        try await b.sampled { $0.replicationState == .streaming }
    }

    /// The standby is detached and promoted, and the old primary writes on.
    private func part(_ a: TestServer, _ b: TestServer) async throws {
        _ = try await b.files().write(.standby(StandbySettings(upstream: nil)))
        try await b.postmaster.reload(try #require(b.postmaster.running()))
        try await b.sampled { $0.receiver == nil }
        try b.promote()
        try await b.sampled { !$0.isInRecovery }
        _ = try await a.sql("INSERT INTO public.t SELECT generate_series(1000, 2000)")
    }

    @Test func aStandbyStreamsAndIsPromotedByFileAndSignal() async throws {
        try await withServers(["a", "b"]) { servers in
            let a = servers[0]
            let b = servers[1]
            try await pair(a, b)
            let standby = try await b.sampled { $0.receiver != nil }
            #expect(standby.isInRecovery)
            #expect(standby.timeline == Timeline(1))
            #expect(standby.receiver?.slotName == "b")
            #expect(standby.receiver?.host == "127.0.0.1" && standby.receiver?.port == a.layout.port)
            #expect(standby.writeLSN == nil)
            let primary = try await a.sampled { $0.senders.contains { $0.state == "streaming" } }
            #expect(primary.senders.first?.applicationName == "b")
            #expect(primary.senders.first?.user == "replicator")
            #expect(primary.slots.map(\.name) == ["b"] && primary.slots.first?.isActive == true)

            _ = try await a.sql("INSERT INTO public.t SELECT generate_series(1, 100)")
            let written = try #require(try await a.monitor.sample(within: .seconds(60)).get().writeLSN)
            try await b.sampled { ($0.replayLSN ?? .zero) >= written }

            // Detached by a reload, as before a vote.
            let process = try #require(b.postmaster.running())
            let files = try await b.files()
            let first = try await files.write(.standby(StandbySettings(upstream: nil)))
            #expect(first.changed == ["postgresql.conf"])
            let second = try await files.write(.standby(StandbySettings(upstream: nil)))
            #expect(second.changed.isEmpty)
            try await b.postmaster.reload(process)
            let detached = try await b.sampled { $0.receiver == nil }
            #expect(detached.timeline == Timeline(1))
            let receiver = try await b.receiver()
            #expect(!receiver.isRunning)
            #expect((receiver.received ?? .zero) >= written)

            try b.promote()
            let control = try await b.postmaster.waitForControlState(
                [.inProduction], process: process, within: .seconds(60))
            #expect(control != nil)
            let promoted = try await b.sampled { !$0.isInRecovery }
            #expect(promoted.timeline == Timeline(2))
            _ = try await b.sql("INSERT INTO public.t VALUES (0)")

            let facts = try await RemoteServer(endpoint: b.endpoint, layout: a.layout).inspect(within: .seconds(60))
            #expect(facts.timeline == Timeline(2))
            #expect(facts.isInRecovery == false)
            #expect(facts.systemIdentifier == promoted.systemIdentifier)
            let local = try TimelineAncestry.read(dataDirectory: b.layout.dataDirectory, timeline: Timeline(2))
            #expect(local?.ancestry == facts.ancestry)
            #expect(local?.written != nil)
            #expect(facts.ancestry.steps.map(\.timeline) == [Timeline(1)])
            let switchpoint = facts.ancestry.switchpoint(of: Timeline(1)) ?? .zero
            #expect(switchpoint >= written)
        }
    }

    /// Like the agent, which runs as the server's own user.
    private func leaveOut(_ server: TestServer, from: UInt32, to target: UInt32) async throws {
        let directory = server.layout.dataDirectory
        try await TimelineNumbers.leaveOut(dataDirectory: directory, from: Timeline(from), to: Timeline(target))
        for number in (from + 1)..<target {
            TestAccount.own("\(directory)/pg_wal/\(TimelineAncestry.fileName(Timeline(number)))")
        }
    }

    @Test func aCrashedStandbyWithSlowLoginsReportsTheTimelineThatItHasReplayed() async throws {
        try await withServers(["a", "b", "c"]) { servers in
            let (a, b, c) = (servers[0], servers[1], servers[2])
            try await pair(a, b)
            try await c.clone(from: a)
            try await c.start(.standby(StandbySettings(upstream: b.endpoint)))
            let copied = try await c.sampled { $0.replayLSN != nil }.position
            try await b.sampled { $0.position >= copied }
            try b.promote()
            try await b.sampled { !$0.isInRecovery }
            _ = try await b.sql("INSERT INTO public.t VALUES (0)")
            let written = try #require(try await b.sql("SELECT pg_current_wal_flush_lsn()").flatMap { LSN(text: $0) })
            try await c.sampled { ($0.replayLSN ?? .zero) >= written }
            _ = try await c.sql("ALTER SYSTEM SET pre_auth_delay = 1")
            try await c.kill9()
            try await b.kill9()
            try await c.start(.standby(StandbySettings(upstream: nil)))
            #expect(try await c.sampled { ($0.replayLSN ?? .zero) >= written }.timeline == Timeline(2))
        }
    }

    @Test func aPromotionLeavesOutNumbersAndStandbysFollowAcrossTheGap() async throws {
        try await withServers(["a", "b", "c"]) { servers in
            let a = servers[0]
            let b = servers[1]
            let c = servers[2]
            try await pair(a, b)
            try await c.clone(from: a)
            try await c.start(.standby(StandbySettings(upstream: a.endpoint)))
            _ = try await a.sql("INSERT INTO public.t SELECT generate_series(1, 100)")
            let written = try #require(try await a.sql("SELECT pg_current_wal_flush_lsn()").flatMap { LSN(text: $0) })
            for standby in [b, c] { try await standby.sampled { ($0.replayLSN ?? .zero) >= written } }

            // Another server may have created timeline 2 in the meantime. The file is written while the standby
            // streams: after the end of the stream the standby looks for such files, and exits if it finds one that it
            // cannot read yet.
            try await leaveOut(b, from: 1, to: 3)
            try await a.kill9()
            try b.promote()
            let promoted = try await b.sampled { !$0.isInRecovery }
            #expect(promoted.timeline == Timeline(3))
            _ = try await b.sql("INSERT INTO public.t VALUES (0)")
            let ancestry = try TimelineAncestry.read(dataDirectory: b.layout.dataDirectory, timeline: Timeline(3))
            #expect(ancestry?.ancestry.steps.map(\.timeline) == [Timeline(1)])

            // A running standby on timeline 1 follows to timeline 3, past a number that no server used.
            let files = try await c.files()
            _ = try await files.write(.standby(StandbySettings(upstream: b.endpoint)))
            try await c.postmaster.reload(try #require(c.postmaster.running()))
            let following = try await c.sampled {
                $0.replicationState == .streaming && $0.receiver?.receivedTimeline == Timeline(3)
            }
            #expect(following.isInRecovery)
            #expect(try await c.sql("SELECT count(*) FROM public.t WHERE true") != nil)

            // A start as a standby removes what an unfinished promotion left behind.
            let process = try #require(c.postmaster.running())
            #expect(try await c.postmaster.stopFast(process, within: .seconds(60)) == .stopped(by: .fast))
            try await leaveOut(c, from: 3, to: 6)
            try await TimelineNumbers.takeBack(dataDirectory: c.layout.dataDirectory)
            for left in [4, 5] {
                let name = TimelineAncestry.fileName(Timeline(UInt32(left)))
                #expect(access("\(c.layout.dataDirectory)/pg_wal/\(name)", F_OK) != 0)
            }
            try await c.start(.standby(StandbySettings(upstream: b.endpoint)))
            try await c.sampled { $0.replicationState == .streaming && $0.timeline == Timeline(3) }
            // Two more in a row, from the new line.
            try await leaveOut(c, from: 3, to: 6)
            try c.promote()
            #expect(try await c.sampled { !$0.isInRecovery }.timeline == Timeline(6))
        }
    }

    @Test func aCrashedStandbyFindsTheNewestTimelinePastNumbersThatWereLeftOut() async throws {
        try await withServers(["a", "b", "c"]) { servers in
            let a = servers[0]
            let b = servers[1]
            let c = servers[2]
            try await pair(a, b)
            try await c.clone(from: a)
            try await c.start(.standby(StandbySettings(upstream: a.endpoint)))
            let before = try #require(try await a.sql("SELECT pg_current_wal_flush_lsn()").flatMap { LSN(text: $0) })
            for standby in [b, c] { try await standby.sampled { ($0.replayLSN ?? .zero) >= before } }
            try await leaveOut(b, from: 1, to: 4)
            try await a.kill9()
            try b.promote()
            try await b.sampled { !$0.isInRecovery }
            let files = try await c.files()
            _ = try await files.write(.standby(StandbySettings(upstream: b.endpoint)))
            try await c.postmaster.reload(try #require(c.postmaster.running()))
            try await c.sampled { $0.replicationState == .streaming && $0.receiver?.receivedTimeline == Timeline(4) }
            _ = try await b.sql("INSERT INTO public.t SELECT generate_series(1, 1000)")
            let written = try #require(try await b.sql("SELECT pg_current_wal_flush_lsn()").flatMap { LSN(text: $0) })
            try await c.sampled { ($0.replayLSN ?? .zero) >= written }
            // All servers crash. The control file still names the first timeline, and there is no server to follow.
            try await b.kill9()
            try await c.kill9()
            try await TimelineNumbers.takeBack(dataDirectory: c.layout.dataDirectory)
            try await c.start(.standby(StandbySettings(upstream: nil)))
            try await c.sampled { ($0.replayLSN ?? .zero) >= written }
            #expect(try await c.sql("SELECT count(*) FROM public.t") == "1000")
        }
    }

    @Test func aPrimaryThatShutDownInOrderFollowsWithoutRewind() async throws {
        try await withServers(["a", "b"]) { servers in
            let a = servers[0]
            let b = servers[1]
            try await pair(a, b)
            _ = try await a.sql("INSERT INTO public.t SELECT generate_series(1, 100)")
            let process = try #require(a.postmaster.running())
            #expect(try await a.postmaster.stopFast(process, within: .seconds(60)) == .stopped(by: .fast))
            let (control, geometry) = try #require(try ControlFile.read(dataDirectory: a.layout.dataDirectory))
            #expect(control.state == .shutDown)
            let end = try #require(
                WALRecord.end(
                    of: control.checkpoint, timeline: control.timeline, dataDirectory: a.layout.dataDirectory,
                    geometry: geometry))
            // The standby got the shutdown checkpoint, to its last byte.
            try await b.sampled { ($0.replayLSN ?? .zero) >= end }
            try b.promote()
            try await b.sampled { !$0.isInRecovery }
            let facts = try await RemoteServer(endpoint: b.endpoint, layout: a.layout).inspect(within: .seconds(60))
            #expect(facts.ancestry.switchpoint(of: control.timeline) == end)

            try await a.start(.standby(StandbySettings(upstream: b.endpoint)))
            try await a.sampled { $0.replicationState == .streaming && $0.timeline == Timeline(2) }
        }
    }

    @Test(arguments: [false, true]) func theRestOfTheLastSegmentIsNoData(archives: Bool) async throws {
        try await withServers(["a"]) {
            $0.parameters += [
                ServerSetting("archive_mode", archives ? "on" : "off"), ServerSetting("archive_command", "true"),
            ]
        } _: { servers in
            let a = servers[0]
            try await a.initialize()
            try await a.start(.primary)
            _ = try await a.sql("CREATE TABLE public.t AS SELECT 1")
            let position = try #require(try await a.sql("SELECT pg_catalog.pg_current_wal_insert_lsn()"))
            let written = try #require(LSN(text: position))
            let process = try #require(a.postmaster.running())
            #expect(try await a.postmaster.stopFast(process, within: .seconds(60)) == .stopped(by: .fast))
            let control = try #require(try ControlFile.readAsData(dataDirectory: a.layout.dataDirectory))
            #expect(control.state == .shutDown)
            #expect((control.lastRecordBeforeSwitch != nil) == archives)
            let last = control.lastRecordBeforeSwitch ?? control.checkpoint
            #expect(last >= written && last.bytes - written.bytes < 100_000, "\(last), \(written)")
        }
    }

    @Test func aStopDoesNotWaitForAStandbyThatIsCutOff() async throws {
        try await withServers(["a", "b"]) { servers in
            let a = servers[0]
            let b = servers[1]
            try await pair(a, b)
            let pid = try #require(try await b.sql("SELECT pid FROM pg_stat_wal_receiver").flatMap { Int32($0) })
            kill(pid, SIGSTOP)
            _ = try await a.sql("INSERT INTO public.t SELECT generate_series(1, 100)")
            let process = try #require(a.postmaster.running())
            // Without the limit on lingering, wal_sender_timeout would let the fast shutdown complete.
            let outcome = try await a.postmaster.stopFast(
                process, within: .seconds(3600), lingering: .milliseconds(300))
            #expect(outcome == .stopped(by: .immediate))
            #expect(try ControlFile.read(dataDirectory: a.layout.dataDirectory)?.data.state == .shutDown)
            kill(pid, SIGCONT)
        }
    }

    @Test func aDivergedPrimaryIsRewound() async throws {
        try await withServers(["a", "b"]) { servers in
            let a = servers[0]
            let b = servers[1]
            try await pair(a, b)
            _ = try await a.sql("INSERT INTO public.t SELECT generate_series(1, 100)")
            let written = try #require(try await a.monitor.sample(within: .seconds(60)).get().writeLSN)
            try await b.sampled { ($0.replayLSN ?? .zero) >= written }
            try await part(a, b)
            _ = try await b.sql("INSERT INTO public.t SELECT generate_series(5000, 5010)")
            try await a.kill9()

            let (control, _) = try #require(try ControlFile.read(dataDirectory: a.layout.dataDirectory))
            #expect(control.state == .inProduction)
            try await b.operations.checkpoint(within: .seconds(60))
            let facts = try await RemoteServer(endpoint: b.endpoint, layout: a.layout).inspect(within: .seconds(60))
            #expect(facts.ancestry.timeline > control.timeline)
            #expect(RewindCommand.obstacle(a.layout, control: control) == nil)
            let files = try await a.files()
            _ = try await files.write(.primary)
            // A demotion marks the directory; single-user recovery cannot have that.
            try await files.markStandby()
            #expect(Files.exists(a.layout.dataDirectory + "/standby.signal"))
            try await files.unmarkStandby()
            try await a.perform(
                RewindCommand.build(
                    a.layout, source: b.endpoint, majorVersion: PostgresServer.majorVersion, restoreCommand: nil))
            #expect(
                try RewoundWAL.firstMissingSegment(dataDirectory: a.layout.dataDirectory, leader: facts.ancestry) == nil
            )
            try await a.start(.standby(StandbySettings(upstream: b.endpoint)))
            try await a.sampled { $0.replicationState == .streaming && $0.timeline == Timeline(2) }
            #expect(try await a.sql("SELECT count(*) FROM public.t WHERE n BETWEEN 1000 AND 2000") == "0")
            #expect(try await a.sql("SELECT count(*) FROM public.t WHERE n >= 5000") == "11")
        }
    }

    /// The leader was copied from another server after that one had diverged from us. pg_rewind reports success, but
    /// recovery never ends.
    @Test func aRewindToALeaderThatWasCopiedLaterLacksItsWAL() async throws {
        try await withServers(["a", "b", "c"]) { servers in
            let (a, b, c) = (servers[0], servers[1], servers[2])
            try await pair(a, b)
            try await part(a, b)
            try await a.kill9()

            _ = try await b.sql("SELECT pg_switch_wal()")
            try await c.clone(from: b)
            try await c.start(.standby(StandbySettings(upstream: b.endpoint)))
            try await c.sampled { $0.replicationState == .streaming }
            let process = try #require(b.postmaster.running())
            #expect(try await b.postmaster.stopFast(process, within: .seconds(60)) == .stopped(by: .fast))
            try c.promote()
            try await c.sampled { !$0.isInRecovery }
            try await c.operations.checkpoint(within: .seconds(60))

            let facts = try await RemoteServer(endpoint: c.endpoint, layout: a.layout).inspect(within: .seconds(60))
            let files = try await a.files()
            _ = try await files.write(.primary)
            try await a.perform(
                RewindCommand.build(
                    a.layout, source: c.endpoint, majorVersion: PostgresServer.majorVersion, restoreCommand: nil))
            let missing = try RewoundWAL.firstMissingSegment(
                dataDirectory: a.layout.dataDirectory, leader: facts.ancestry)
            // Which one that is depends on what pg_rewind has removed, and so on its version.
            #expect(missing != nil)
        }
    }

    @Test func aCrashedPrimaryRecoversAloneForARewind() async throws {
        try await withServers(["a"]) { servers in
            let a = servers[0]
            try await a.initialize()
            try await a.start(.primary)
            _ = try await a.sql("CREATE TABLE public.t AS SELECT generate_series(1, 1000)")
            try await a.kill9()
            let command = ServerCommand.crashRecovery(a.layout)
            try await a.perform(
                PluginCommand(
                    "/bin/sh", ["-c", "exec \"$0\" \"$@\" </dev/null", command.executable] + command.arguments))
            #expect(try ControlFile.read(dataDirectory: a.layout.dataDirectory)?.data.state == .shutDown)
        }
    }

    @Test func aStandbyTakesNoLowerSettingsThanItsPrimaryHad() async throws {
        try await withServers(["a", "b"]) { servers in
            let a = servers[0]
            let b = servers[1]
            try await pair(a, b)
            let process = try #require(b.postmaster.running())
            #expect(try await b.postmaster.stopFast(process, within: .seconds(60)) == .stopped(by: .fast))
            var layout = b.layout
            layout.controlledParameters[2].value = "26"
            let postmaster = Postmaster(layout: layout, control: b.control, logger: b.logger)
            _ = try await PostgresConfigurationFiles(layout: layout, catalog: nil).prepareStart(
                as: .standby(StandbySettings(upstream: a.endpoint)))
            let again = try await postmaster.start(asStandby: true)
            #expect(try await postmaster.waitUntilAccepting(again, within: .seconds(60)) == .accepting)
            let monitor = PostgresMonitor(layout: layout, logger: b.logger)
            let sample = try await monitor.sample(within: .seconds(60)).get()
            // The primary has 30 as well, so a restart would not change it.
            let reason: JSONObject = ["old_value": "30", "new_value": "26", "primary_value": "30"]
            #expect(sample.pendingRestart?["max_connections"] == .object(reason))
            await monitor.disconnect()
        }
    }
}
