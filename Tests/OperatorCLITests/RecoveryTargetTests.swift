import ClusterModel
import PluginInterfaces
import Testing

@testable import OperatorCLI

@Suite struct RecoveryTargetTests {
    private static func time(_ text: String) -> WallTime { WallTime.parse(text)?.time ?? WallTime(seconds: 0) }

    /// Central Europe in 2026.
    private let typed = TypedTime { seconds in
        let summer = time("2026-03-29 01:00Z").seconds..<time("2026-10-25 01:00Z").seconds
        return summer.contains(seconds) ? (7200, "CEST") : (3600, "CET")
    }
    /// Half past midnight on 1 February, local time.
    private let now = time("2026-01-31 23:30Z")

    @Test(
        "A time is read as people type it",
        arguments: [
            ("2026-01-31 10:00:00+00", "2026-01-31 10:00Z"), ("2026-01-31T10:00", "2026-01-31 09:00Z"),
            ("2026-01-31T10:00:00.25Z", "2026-01-31 10:00:00.25Z"), ("2026-01-31 10:00 -05:30", "2026-01-31 15:30Z"),
            ("2026-01-31 10:00:00.123 CET", "2026-01-31 09:00:00.123Z"), ("2026-01-31 10:00 UTC", "2026-01-31 10:00Z"),
            ("2026-07-01 10:00", "2026-07-01 08:00Z"), ("2026-10-25 02:30 CEST", "2026-10-25 00:30Z"),
            ("0:15", "2026-01-31 23:15Z"), ("Yesterday 23:50", "2026-01-31 22:50Z"), ("23:00 UTC", "2026-01-31 23:00Z"),
            ("today 00:10:30", "2026-01-31 23:10:30Z"), ("15 minutes ago", "2026-01-31 23:15Z"),
            ("1 hour 30 min ago", "2026-01-31 22:00Z"), ("90s ago", "2026-01-31 23:28:30Z"),
            // The journal, `date` and PostgreSQL.
            ("Jan 31 10:00:00", "2026-01-31 09:00Z"), ("Dec 07 10:00:00.25", "2025-12-07 09:00:00.25Z"),
            ("Sat 2026-01-31 10:00:00 UTC", "2026-01-31 10:00Z"), ("2026-01-31T10:00:00+0100", "2026-01-31 09:00Z"),
            ("Sat Jan 31 10:00:00 CET 2026", "2026-01-31 09:00Z"),
            ("Sat Jan  3 12:05:00 AM UTC 2026", "2026-01-03 00:05Z"),
            ("Sat 31 Jan 2026 10:00:00 PM EST", "2026-02-01 03:00Z"),
            ("Sat, 31 Jan 2026 10:00:00 -0300", "2026-01-31 13:00Z"),
            ("Sat Jan 31 10:00:00 -03 2026", "2026-01-31 13:00Z"),
            ("Sat Jan 31 10:00:00.5 2026 JST", "2026-01-31 01:00:00.5Z"),
            ("2025-07-01 10:00 America/New_York", "2025-07-01 14:00Z"), ("18:00 America/New_York", "2026-01-31 23:00Z"),
        ])
    func accepted(_ text: String, _ meant: String) throws {
        #expect(try typed.parse(text, now: now) == Self.time(meant))
    }

    @Test(
        "A time that could mean two moments, or none, is refused",
        arguments: [
            ("2026-10-25 02:30", "occurs twice"), ("2026-03-29 02:30", "does not exist"),
            ("2026-01-31 10:00 IST", "IST is not this host's"), ("2026-01-31", "is not a time"), ("", "is not a time"),
            ("ago", "is not a time"), ("25:00", "is not a time"), ("3 months ago", "is not a time"),
            ("99999999999999999999 days ago", "is not a time"), ("13:00 pm", "is not a time"),
            ("Mon 10:00", "is not a time"), ("Feb 30 10:00", "is not a time"),
            ("10:00 Europe/Nowhere", "does not know"), ("731", "is not a time"),
        ])
    func refused(_ text: String, _ reason: String) {
        let error = #expect(throws: CommandFailure.self) { try typed.parse(text, now: now) }
        #expect(error?.description.contains(reason) == true, "\(String(describing: error))")
    }

    @Test("A time is shown with its zone")
    func shown() {
        #expect(typed.words(now) == "2026-02-01 00:30:00+01:00 (2026-01-31 23:30:00 UTC)")
    }

    @Test("A target can be stored, and a transaction loses its epoch")
    func stored() throws {
        let targets: [RecoveryTarget] = [
            .time(now), .position(LSN(0x1_0000_0028)), .transaction(731, isIncluded: true),
            .transaction(731, isIncluded: false), .restorePoint("before the migration"),
        ]
        #expect(targets.map { RecoveryTarget(text: $0.text) } == targets)
        #expect(try RecoveryTarget.parse("xid \(1 << 32 + 731)") == .transaction(731, isIncluded: false))
    }

    @Test("A trial continues only to a target that it cannot have passed")
    func continued() {
        var record = TrialServer.Record(target: .time(now), timeline: Timeline(1), restoreCommand: "")
        #expect(record.precedes(.time(now + .seconds(1))) && !record.precedes(.time(now + .seconds(-1))))
        #expect(!record.precedes(.position(LSN(900))))
        record.point = RecoveryPoint(position: LSN(500), lastCommit: now + .seconds(-10))
        record.isReached = true
        #expect(record.precedes(.time(now + .seconds(-1))) && !record.precedes(.time(now + .seconds(-11))))
        #expect(record.precedes(.position(LSN(900))) && !record.precedes(.position(LSN(499))))
        #expect(!record.precedes(.transaction(731, isIncluded: false)))
    }
}
