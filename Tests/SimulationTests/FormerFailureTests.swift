import SimulatedCampaigns
import Simulation
import Testing

/// The seeds that once broke a promise. CONTRIBUTING.md says how to add one, under "A seed that fails".
///
/// A seed names a run only as long as the scenarios, the models and the rules stay as they are. So each of these had the
/// described order of events when it was added, and may be an ordinary run by now. A schedule keeps the order itself.
struct FormerFailureTests {
    private func violations(_ scenario: Scenario) -> [String] {
        SimulationRun(scenario, mode: .liveness).run().violations
    }

    @Test func `a leader that was promoted in a pause is replaced when it is lost later`() {
        #expect(violations(.make(seed: 473_169_316)) == [])
        #expect(violations(.make(seed: 473_169_832)) == [])
    }

    @Test func `a short term ends the wait for a leader that had lost its key in a pause`() {
        #expect(violations(.make(seed: 473_169_425)) == [])
    }

    @Test func `a member of a standby cluster may be copied after its rewinds have failed`() {
        #expect(violations(.make(seed: 473_168_972)) == [])
    }

    @Test func `a server that a new guard reports is unknown until the agent has read that`() {
        #expect(violations(.handovers(seed: 473_168_992)) == [])
    }

    @Test func `the primary is not stopped for a candidate whose session has expired`() {
        #expect(violations(.make(seed: 3892)) == [])
    }

    @Test func `a standby is not rewound because its standby leader had diverged`() {
        #expect(violations(.make(seed: 3928)) == [])
    }

    @Test func `WAL after the shutdown checkpoint makes the candidate read the archive`() {
        #expect(violations(.handovers(seed: 36)) == [])
    }

    @Test func `a promotion by hand is on disk before the server is a standby again`() {
        #expect(violations(.make(seed: 10611)) == [])
    }

    @Test func `data from a promotion by hand waits for the history of an announced timeline`() {
        #expect(violations(.make(seed: 13632)) == [])
    }

    @Test func `a diverged standby leaves a former standby leader that still streams`() {
        #expect(violations(.make(seed: 19264)) == [])
    }

    @Test func `a member claims no rewind that it may not begin yet`() {
        #expect(violations(.make(seed: 19267)) == [])
    }

    @Test func `a candidate that knows no key sync does not lead past a new one`() {
        #expect(violations(.handovers(seed: 492)) == [])
    }

    @Test func `a marker that is cleared while it is written does not count`() {
        #expect(violations(.make(seed: 3485)) == [])
    }

    @Test func `a former primary asks the other members before it registers the cluster`() {
        #expect(violations(.make(seed: 3_524_001_548)) == [])
    }

    @Test func `a copy of a standby does not pass for the remote cluster's by its timeline's number`() {
        #expect(violations(.make(seed: 3_524_002_523)) == [])
    }

    @Test func `a session that is shortened during a migration shortens the lease for good`() {
        #expect(violations(.make(seed: 231_067_158)) == [])
    }

    @Test func `a session is not changed while a frozen guard has the previous agent's deadline`() {
        #expect(violations(.make(seed: 1_078_940_707)) == [])
    }

    @Test func `the address of a pause's leader is known after its member key has gone`() {
        #expect(violations(.make(seed: 3_585_724_400)) == [])
    }

    @Test func `a frozen guard does not hold up a repeated promotion`() {
        #expect(violations(.lasting(seed: 1_305_188_537)) == [])
    }

    @Test func `WAL that arrives before the news of the shutdown checkpoint makes the candidate read the archive`() {
        #expect(violations(.handovers(seed: 3_212_820_420)) == [])
    }

    @Test func `a standby that was promoted by hand does not follow a possible twin in a pause`() {
        #expect(violations(.make(seed: 1_450_636_893)) == [])
    }

    @Test func `a standby is judged again when its standby leader has copied a later timeline`() {
        #expect(violations(.make(seed: 2_253_173_313)) == [])
    }

    @Test func `a promotion by hand before the first sample is recorded`() {
        #expect(violations(.make(seed: 4_051_696_418)) == [])
    }

    @Test func `a standby that was promoted by hand waits for a leader whose timeline is not known`() {
        #expect(violations(.make(seed: 1_705_105_996)) == [])
    }

    @Test func `a promotion with a backlog is not silent for longer than the stall timeout allows`() {
        #expect(violations(.make(seed: 1_705_105_449)) == [])
    }

    @Test func `a standby with the remote timeline does not follow a leader that was promoted to its number`() {
        #expect(violations(.make(seed: 1_875_476_396)) == [])
    }

    @Test func `a swap of sites is repeated only when the new site has a leader again`() {
        #expect(violations(.sites(seed: 1_555_474_691)) == [])
    }

    @Test func `a leader that was promoted by hand replaces the record of another promotion to its number`() {
        #expect(violations(.make(seed: 2_021_644_642)) == [])
    }

    @Test func `a member that was just rewound is rewound again when its site becomes the standby site`() {
        #expect(violations(.sites(seed: 2_722_092_861)) == [])
    }

    @Test func `rare orders of events break no promise`() {
        // 1313: a standby is promoted by hand while its agent is dead, and the next leader takes the same number.
        // 1902: a standby that was promoted by hand follows a leader that is about to take the same number.
        // 6768: the store shortens a leader's new session after it was confirmed.
        // 8482: two standbys are promoted by hand in a pause, and one of them leads.
        // 9851: the leader is renamed, and its key gets another number.
        // 16529: the store is emptied while a leader changes its session.
        // 19556: a member loses the record of its grants, and `ttl` is shorter than the leader's lease.
        // 38581: a standby with an outdated view is promoted by hand, and its timeline passes for newer data.
        // 41779: a standby on a second timeline with the same number follows before it has answered.
        // 44119: a renamed primary takes its own answer for another primary's.
        for seed in [1313, 1902, 6768, 8482, 9851, 16529, 19556, 38581, 41779, 44119] as [UInt64] {
            let outcome = SimulationRun(.make(seed: seed), mode: .liveness).run()
            #expect(
                outcome.violations.isEmpty,
                "matriarch-simulate --seed \(seed) --trace: \(outcome.violations)\n\(outcome.story.joined(separator: "\n"))"
            )
        }
    }

    @Test func `rare orders of events during takeovers break no promise`() {
        // 44611: a primary that is cut off restarts while the mode is off, and the mode is turned on again.
        // 44677: an operator starts a primary on a former leader whose agent wakes with an old view.
        // 43070: the first read after an outage of the store fails.
        // 27068: a leader whose term was ended restarts PostgreSQL, and then its agent dies.
        for seed in [27068, 43070, 44611, 44677] as [UInt64] {
            #expect(violations(.takeovers(seed: seed)) == [], "matriarch-simulate --takeovers --seed \(seed) --trace")
        }
    }

    /// With all kinds of faults, the leader's agent was killed while `ttl` was far too high, and its key stayed that long.
    @Test func `runs with the residual risks draw no fault that needs a scenario of its own`() {
        var limits = Scenario.Limits()
        limits.kinds = FaultKind.usualAndResidual
        #expect(violations(.make(seed: 20_007_011, limits: limits)) == [])
    }

    /// In the model, a frozen server lost the signal of its dead guard when another guard adopted it.
    @Test(arguments: [20_025_038, 20_050_053] as [UInt64])
    func `a frozen server that has outlived its guard ends when it runs again`(seed: UInt64) {
        var limits = Scenario.Limits()
        limits.kinds = FaultKind.usualAndResidual
        #expect(violations(.make(seed: seed, limits: limits)) == [])
    }

    /// The store is emptied during a pause. Only `primary_conninfo` names the primary, and the model's samples lacked it.
    @Test func `a standby whose new agent has never seen a leader is not promoted beside its upstream`() {
        #expect(violations(.make(seed: 20_038_272, limits: Scenario.Limits())) == [])
    }

    /// 20021169: a standby leader replaces its timeline with the remote cluster's, after a standby has diverged from it.
    /// 20036194: the candidate of a switchover goes back to a snapshot, after it has confirmed the last WAL.
    @Test(arguments: [20_021_169, 20_036_194] as [UInt64])
    func `the checks allow for data that is replaced after a decision`(seed: UInt64) {
        #expect(violations(.make(seed: seed, limits: Scenario.Limits())) == [])
    }

    @Test func `a standby that is promoted by hand in a pause leaves a free key to the last leader`() {
        #expect(violations(.make(seed: 9_200_162, limits: .init())) == [])
    }

    @Test func `a standby that has chosen an abandoned timeline follows the next leader`() {
        #expect(violations(.handovers(seed: 1_745_688_954)) == [])
    }

    @Test func `a standby is not compared with a leader that runs as a standby`() {
        #expect(violations(.make(seed: 700_001_351, limits: .init())) == [])
    }

    @Test func `a stream that a standby leader has kept in a pause does not verify its timeline`() {
        #expect(violations(.make(seed: 2_763_645_400, limits: .init())) == [])
    }

    @Test func `a requested restart waits while the leader key is taken again`() {
        #expect(violations(.make(seed: 2_763_646_785, limits: .init())) == [])
    }

    /// In their order: only a paused member remembers an emptied cluster; an operator starts the primary during a change of
    /// sessions; a member is renamed during its cut-over; a logical client reads from a server that was promoted by hand; three
    /// crashed standbys never reveal their timelines; two members are promoted by hand at once; the leader's data is put back
    /// while its standby lags.
    @Test(
        arguments: [
            2_763_643_609, 2_763_645_901, 2_763_647_243, 2_763_647_977, 2_763_648_733, 2_763_649_425, 2_763_651_790,
            2_763_650_392, 300_491_195,
        ] as [UInt64])
    func `a cluster recovers with the help that the manual asks of an operator`(seed: UInt64) {
        #expect(violations(.make(seed: seed, limits: .init())) == [])
    }

    @Test func `the model and the checks allow for what the agent cannot prevent`() {
        var residual = Scenario.Limits()
        residual.kinds = FaultKind.usualAndResidual
        var logical = Scenario.make(seed: 1_764_673_794, limits: .init())
        logical.addLogicalClient()
        let runs: [(why: String, scenario: Scenario)] = [
            ("the end of a fault started a host that was lost for good", .make(seed: 1_118_065_724, limits: .init())),
            ("the same after a power failure of all hosts", .backups(seed: 2_515_421_604)),
            ("an operator promoted a server a second time", .make(seed: 1_118_065_997, limits: .init())),
            ("a fourth member joined an election, and reported", .make(seed: 3_132_274_710, limits: residual)),
            ("an agent died after the marker of a handover", .handovers(seed: 1_745_688_911)),
            ("a slow promotion and its replay showed no progress for 20 s", .make(seed: 700_001_125, limits: .init())),
            ("an undo made data sound that was to be copied", .restores(seed: 4_212_153_233)),
            ("a standby leader lagged behind its standby", .sites(seed: 4_203_906_593)),
            ("a paused standby confirmed the commits of a second primary", logical),
        ]
        for (why, scenario) in runs { #expect(violations(scenario) == [], "\(why)") }
    }

    /// 14 and 66: a guard is replaced while its PostgreSQL is frozen. 61: two changes of the settings within a moment.
    @Test(arguments: [14, 61, 66] as [UInt64])
    func `runs with the residual risks keep the promises`(seed: UInt64) {
        var limits = Scenario.Limits()
        limits.kinds = FaultKind.allCases
        let outcome = SimulationRun(.make(seed: seed, limits: limits), mode: .liveness).run()
        #expect(outcome.violations.isEmpty, "\(outcome.violations)")
    }

    /// Seeds from before the simulator knew migrations to another store, and what went wrong in them.
    static let once: [(seed: UInt64, steps: Int, why: String)] = [
        (72, 10, "primary_start_timeout 0 ended every promotion at once"),
        (75, 10, "the same with seven members"),
        (116, 10, "the same with one member that stays broken"),
        (207, 10, "the same without chaos, when the primary was lost for good"),
        (476, 10, "two promotions created one timeline, and a standby on the first would stream from the second"),
        (1406, 10, "a resumed session kept a lease for ever although the guard had ended its term"),
        (1566, 10, "the same after the store had elected a leader"),
        (1766, 10, "the same after a full disk"),
        (3482, 10, "a duplicate timeline on a member whose agent had been stopped"),
        (863, 10, "a crash long ago affected the judgement of a promotion"),
        (4905, 10, "the agent assumed that a guard that had stopped the server still enforced the lease"),
        (5209, 10, "an agent was restarted during its promotion"),
        (73762, 10, "an outdated sample of PostgreSQL cleared the marker of a promotion in preparation"),
        (105120, 10, "after a pause a member kept the leader key without leading, because no member checked again"),
        (129958, 10, "the same after an acquisition that arrived although it seemed lost"),
        (206247, 10, "a refused switchover began again at each event until the store had removed the request"),
        (178706, 10, "a member competed with a view from before another member's term, and too much was lost"),
        (1_016_757, 10, "a promotion used a sample from before an earlier one that continued in a pause"),
        (1_043_199, 10, "the leader key was taken again while its release was on its way, which then hit the new key"),
    ]

    @Test(arguments: once.indices)
    func `old bugs stay fixed`(index: Int) {
        let (seed, steps, why) = Self.once[index]
        var limits = Scenario.Limits()
        limits.steps = steps
        limits.hosts = false
        limits.migrations = false
        limits.acts = false
        limits.sessionActs = false
        let outcome = SimulationRun(.make(seed: seed, limits: limits), mode: .liveness).run()
        #expect(outcome.violations.isEmpty, "seed \(seed) (\(why)): \(outcome.violations)")
    }

    /// The same with migrations, but without failing hosts and acts of operators.
    static let since: [(seed: UInt64, why: String)] = [
        (37322, "all agents restarted after the store had been emptied, and all waited for a primary"),
        (1353, "an older list was restored with the store, and named a member that the leader had not asked"),
        (18906, "no member remembered an emptied cluster, and no operator could see it"),
        (47133, "a lost connection made the view invalid, and no member read it again"),
        (527845, "members that were prepared for two migrations at once followed neither"),
        (40795, "a session of the new store that had already expired was adopted and trusted for ever"),
        (556144, "the leader's own old key, restored with its session, prevented it from taking the key again"),
        (636629, "in the simulator: a session whose end was reported while it was opened could never be used"),
        (638487, "a timeline was created twice, because its member reported none while its server started"),
        (103599, "a member took the leader key of a restored store, although the leader had said that it leads"),
        (147173, "the number of a timeline was forgotten when an agent died before it was written again"),
        (202863, "in the simulator: a grant that was answered after a long stop was judged by the time of the answer"),
        (712476, "a timeline that the cluster had abandoned kept every member from competing"),
        (978728, "a former primary registered an emptied cluster, and took it back to its own timeline"),
        (716083, "a former primary that remembered an emptied cluster, but was behind, waited for ever"),
        (399771, "the guard had ended a term that a restored store gave back, and no member gave it up"),
        (493863, "in the simulator: a primary that wrote on after an unfinished switchover was judged by it"),
        (8925, "an agent that was asked to stop waited for as long as the store was unreachable"),
        (741810, "an agent that restarted during a slow promotion sent the signal twice"),
        (956214, "the same, while the store was unreachable"),
        (913824, "a former primary registered an emptied cluster, although it knew of the leader's failsafe mode"),
        (490276, "a member that missed a version of the key 'failsafe' took the next for outdated for ever"),
        (367337, "in the simulator: a store was restored while its servers ran, and no connection ended"),
        (70912, "PostgreSQL ended while its promotion was prepared, and was promoted without the marker"),
        (167711, "in the simulator: a leader had to write its position before its lock delay was over"),
        (920881, "in the simulator: a primary had to have its history in the store at the moment of its promotion"),
        (400565, "a former primary registered an emptied cluster without `/sync`, and a standby led without commits"),
        (312428, "in the simulator: a request to servers that had ended arrived at their successors"),
    ]

    @Test(arguments: since.indices)
    func `bugs with two stores stay fixed`(index: Int) {
        let (seed, why) = Self.since[index]
        var limits = Scenario.Limits()
        limits.hosts = false
        limits.acts = false
        limits.sessionActs = false
        let outcome = SimulationRun(.make(seed: seed, limits: limits), mode: .liveness).run()
        #expect(outcome.violations.isEmpty, "seed \(seed) (\(why)): \(outcome.violations)")
    }
}
