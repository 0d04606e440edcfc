import ClusterModel
import PluginInterfaces
import TestServers
import Testing

@testable import PostgresControl

/// What differs between the versions of PostgreSQL, with real servers, and the WAL of a version that is not known.
@Suite(.serialized, .enabled(if: PostgresServer.isInstalled), .timeLimit(.minutes(5)))
struct VersionTests {
    private func pair(_ a: TestServer, _ b: TestServer) async throws {
        try await a.initialize()
        try await a.start(.primary)
        try await a.operations.createRoles(within: .seconds(60))
        _ = try await a.sql("CREATE TABLE public.t AS SELECT generate_series(1, 10) AS n")
        try await b.clone(from: a)
        try await b.start(.standby(StandbySettings(upstream: a.endpoint)))
        try await b.sampled { $0.replicationState == .streaming }
    }

    @Test func `the control file is decoded as pg_controldata reports it`() async throws {
        try await withServers(["a", "b"]) { servers in
            try await pair(servers[0], servers[1])
            try await servers[1].kill9()
            let layout = servers[1].layout
            let bytes = try #require(try Files.read(layout.dataDirectory + "/global/pg_control"))
            let text = try ControlReport.output(of: layout.program("pg_controldata"), ["-D", layout.dataDirectory])
            let report = try #require(ControlFile.parseReport(text.split(separator: "\n").map(String.init)))
            #expect(try ControlFile.decode(bytes) == report)
            #expect(
                report.data.minimumRecoveryEnd > .zero && !WALFormat.isUnknown(in: layout.dataDirectory + "/pg_wal"))
        }
    }

    @Test func `a cursor that pins a buffer is seen to block replay`() async throws {
        try await withServers(
            ["a", "b"], change: { $0.parameters.append(ServerSetting("max_standby_streaming_delay", "-1")) }
        ) { servers in
            let (a, b) = (servers[0], servers[1])
            try await pair(a, b)
            // No snapshot needs this row, so only the pin is in the way.
            _ = try await a.sql("BEGIN; INSERT INTO public.t VALUES (0); ROLLBACK")
            let session = try await PostgresConnection.connect(ConnectionTarget(local: b.layout), within: .seconds(60))
            _ = try await session.simpleQuery(
                "BEGIN; DECLARE c CURSOR FOR SELECT * FROM public.t; FETCH c", within: .seconds(60))
            _ = try await a.sql("VACUUM public.t")
            _ = try await a.sql("CREATE TABLE public.flushed ()")
            try await b.sampled { $0.replayWait?.cause == .conflict }
            let wait = try await b.sql("SELECT wait_event FROM pg_stat_activity WHERE backend_type = 'startup'")
            #expect(wait?.hasPrefix("Buffer") == true)
            await session.close()
        }
    }

    @Test func `a primary's slot for conflict detection is not the agent's to drop`() async throws {
        try await withServers(["a"]) { servers in
            let a = servers[0]
            try await a.initialize()
            try await a.start(.primary)
            _ = try await a.sql(
                PostgresServer.majorVersion < 19
                    ? "SELECT pg_create_physical_replication_slot('pg_conflict_detection')"
                    : "CREATE SUBSCRIPTION s CONNECTION '' PUBLICATION p WITH (connect = false, retain_dead_tuples)")
            let until = SystemClock.now() + .seconds(30)
            while try await a.sql("SELECT slot_name FROM pg_replication_slots") != "pg_conflict_detection" {
                try #require(SystemClock.now() < until, "the slot was not created")
                try await Task.sleep(for: .milliseconds(20))
            }
            #expect(try await a.sampled { _ in true }.slots.isEmpty)
        }
    }

    @Test func `WAL of an unknown format is kept, and nothing is concluded from it`() async throws {
        try await withServers(["a", "b"]) { servers in
            try await pair(servers[0], servers[1])
            try await servers[1].kill9()
            let layout = servers[1].layout
            let (data, wal) = (layout.dataDirectory, layout.dataDirectory + "/pg_wal")
            let (control, geometry) = try #require(try ControlFile.read(dataDirectory: data))
            let fork = max(control.minimumRecoveryEnd, control.checkpoint)
            let leader = TimelineAncestry(
                timeline: Timeline(2), steps: [.init(timeline: Timeline(1), switchpoint: fork)])
            let segment = WALSegment(control.checkpoint, Timeline(1), size: UInt64(geometry.walSegmentSize))
            func ends() -> [LSN?] {
                [
                    WALRecord.end(
                        of: control.checkpoint, timeline: Timeline(1), dataDirectory: data, geometry: geometry),
                    WALRecord.lastBeforeSwitch(
                        to: LSN(segment.start.bytes + 40), timeline: Timeline(1), dataDirectory: data,
                        geometry: geometry),
                ]
            }
            #expect(!ends().contains(nil))

            // Another magic number, and no page address or segment size where they are now.
            let names = try #require(try Files.list(wal)).filter { $0.count == 24 }.sorted()
            for name in names {
                var bytes = try #require(try Files.read("\(wal)/\(name)", limit: 1 << 30))
                bytes.replaceSubrange(0..<40, with: [0x40, 0xD1] + [UInt8](repeating: 0, count: 38))
                try Files.replace("\(wal)/\(name)", with: bytes, mode: 0o644)
            }
            #expect(ends() == [nil, nil])
            let diverged = try #require(try DivergedWAL.find(dataDirectory: data, leader: leader))
            #expect(diverged.files.last == names.last && diverged.end.bytes % segment.size == 0)
            let run: WALSearch.Run = { command, _ in
                Issue.record("\(command.executable) was run")
                return .exited(0)
            }
            #expect(try await StaleHints.obstacle(layout, source: leader, run: run)?.contains("format") == true)
            let refusals = [
                #expect(throws: PostgresError.self) {
                    try DivergedWAL.discardUnreplayed(dataDirectory: data, leader: leader)
                },
                #expect(throws: PostgresError.self) {
                    try TablespaceRecords.find(inFile: "\(wal)/\(segment.name)", hiding: true, notes: data)
                },
                await #expect(throws: PostgresError.self) {
                    try await CommittedTransactions.read(
                        wal: wal, history: diverged.history, fork: fork, last: nil, program: "pg_waldump", limit: 0,
                        within: .seconds(60), run: run)
                },
            ]
            #expect(refusals.allSatisfy { $0?.message == WALFormat.complaint })
        }
    }
}
