import ClusterModel
import PluginInterfaces
import Testing

@testable import PostgresControl

struct RewindTests {
    @Test func readsHistoryFiles() throws {
        let text = "1\t0/3000060\tno recovery target specified\n\n# a comment\n2\t1/A0\tbefore 2026-01-01\twith a tab\n"
        let history = try #require(TimelineAncestry(timeline: Timeline(3), text: text))
        #expect(history.steps.map(\.timeline) == [Timeline(1), Timeline(2)])
        #expect(history.switchpoint(of: Timeline(2)) == LSN(text: "1/A0"))
        #expect(history.steps[0].reason == "no recovery target specified")
        #expect(history.switchpoint(of: Timeline(3)) == nil)
        #expect(TimelineAncestry(timeline: Timeline(2), text: "")?.steps == [])
        for broken in ["x", "1", "1 2 3", "0\t0/1", "3\t0/1\tsame", "2\t0/2\n1\t0/1", "1\tG/0"] {
            #expect(TimelineAncestry(timeline: Timeline(3), text: broken) == nil, "\(broken)")
        }
        #expect(TimelineAncestry.fileName(Timeline(26)) == "0000001A.history")
        #expect(RemoteServer.plainText("\\x3109302f31") == "1\t0/1")
    }

    @Test func aRecordEndsBehindThePageHeadersItCrosses() {
        let segment: UInt64 = 16 << 20
        func end(_ position: UInt64, _ length: UInt64) -> UInt64 {
            WALRecord.end(from: LSN(position), length: length, blockSize: 8192, segmentSize: segment).bytes
        }
        #expect(end(0x28, 114) == 0x28 + 120)
        // Up to the page's last byte, and no header of the next.
        #expect(end(8192 - 120, 114) == 8192)
        #expect(end(8192 - 112, 114) == 8192 + 24 + 8)
        #expect(end(segment - 112, 114) == segment + 40 + 8)
        #expect(end(100 * 8192 - 8, 8 + 2 * 8168 + 5) == 102 * 8192 + 24 + 8)
        // A position out of a damaged control file.
        #expect(end(.max, 1 << 24) == .max && end(.max - 8192, 20_000) == .max)
        #expect(
            WALSegment(LSN(text: "5/12345678") ?? .zero, Timeline(26), size: segment).name
                == "0000001A0000000500000012")
    }

    @Test func theCommandHidesPasswordsAndKnowsVersions() throws {
        var layout = PostgresLayout(dataDirectory: "/d", stateDirectory: "/s", clusterName: "c", memberName: "m")
        layout.usePgRewind = true
        layout.binaryNames = ["pg_rewind": "/bin/true"]
        layout.rewind = RoleLogin(user: "r w", password: Password("secret"))
        let source = ServerEndpoint(host: "10.0.0.2", port: 5433)
        let fifteen = RewindCommand.build(layout, source: source, majorVersion: 15, restoreCommand: "cp %f %p")
        #expect(fifteen.arguments.contains("--restore-target-wal"))
        #expect(fifteen.environment["WALG_DOWNLOAD_CONCURRENCY"] == "1")
        #expect(fifteen.arguments.contains("--config-file=/d/postgresql.conf"))
        #expect(fifteen.arguments[3].contains("user='r w'") && fifteen.arguments[3].contains("passfile=/s/pgpass"))
        #expect(!"\(fifteen)".contains("secret") && !"\(fifteen)".contains("target_session_attrs"))
        let fromPrimary = RewindCommand.build(
            layout, source: source, requiresWritableSource: true, majorVersion: 15, restoreCommand: nil)
        #expect(fromPrimary.arguments[3].contains("target_session_attrs=read-write"))
        layout.configDirectory = "/etc/pg"
        let fourteen = RewindCommand.build(layout, source: source, majorVersion: 14, restoreCommand: "cp %f %p")
        #expect(!fourteen.arguments.contains { $0.hasPrefix("--restore") || $0.hasPrefix("--config") })
        let plain = ControlData(systemIdentifier: "1", state: .shutDown, timeline: Timeline(1), checkpoint: .zero)
        #expect(RewindCommand.obstacle(layout, control: plain)?.contains("checksums") == true)
        var good = plain
        good.walLogHints = true
        #expect(RewindCommand.obstacle(layout, control: good) == nil)
        #expect(!RewindCommand.needsOwnRecovery(control: good))
        good.state = .inProduction
        #expect(RewindCommand.needsOwnRecovery(control: good))
        layout.binaryNames = ["pg_rewind": "/no/such/pg_rewind"]
        #expect(RewindCommand.obstacle(layout, control: good) == "/no/such/pg_rewind does not exist")
        layout.usePgRewind = false
        #expect(RewindCommand.obstacle(layout, control: good) != nil)
    }
}
