import ClusterModel
import HighAvailability
import Simulation

/// A run with two partner sites: an operator swaps them during faults, and promotes the standby site in emergencies.
final class SitesRun {
    private static let disturbances: [FaultKind] = [
        .killAgent, .killAgent, .freezeAgent, .killHost, .killHost, .killGuard, .crashServer, .cutStore, .cutPeers,
        .slowStore, .storeOutage, .heldReplication, .hangingStop, .slowPromotion, .switchover, .stopAgent,
    ]
    /// The manual says "about 5 s".
    private static let replacedSiteStopsWithin: Duration = .seconds(6)

    private let pair: SitePair
    private var judge = SiteJudge()
    private var random: SplitMix

    init(_ pair: SitePair, seed: UInt64) {
        self.pair = pair
        random = SplitMix(seed: seed ^ 0x517E5)
        pair.check = { [unowned self] in judge.check(self.pair) }
    }

    func run() {
        becomePartners()
        for _ in 0...random.below(3) where !pair.hasFailed {
            let old = pair.east.isStandbySite ? pair.west : pair.east
            let new = pair.other(than: old)
            switch random.below(10) {
            case 0: promoteByMistake(new)
            case 1: promoteDuringCut(new)
            case 2: promoteAfterLoss(of: old)
            case 3: replace(old)
            default: swapDuringFaults(from: old)
            }
            settle()
        }
    }

    private func becomePartners() {
        pair.east.startAll()
        wait("east has a primary") { pair.east.writer != nil }
        pair.west.startAll()
        for site in pair.sites { write(to: site) }
        settle()
        pair.east.store.setConfiguration("partner", ["urls": .array(pair.west.all.map { .string($0.apiURL) })])
        pair.east.signalAll()
        wait("west knows its partner") { Partnership(pair.west.store.configuration?.value).exists }
        settle()
    }

    private func write(to site: SimulatedCluster) {
        site.clientsWrite(512)
        judge.noteCommit(of: site)
        site.after(.milliseconds(50)) { [unowned self, unowned site] in write(to: site) }
    }

    // MARK: - What the operator does

    private func swapDuringFaults(from old: SimulatedCluster) {
        let end = pair.now + old.ttl * 2 + .seconds(20)
        let faults = random.below(4)
        for _ in 0..<faults { disturb() }
        swap(from: old)
        pair.run(for: end - pair.now)
        // An agent may have exited after the end of its fault.
        for site in pair.sites { site.startAll() }
        // The manual says to run the command again.
        if pair.sites.allSatisfy(\.isStandbySite) {
            wait("both sites have a leader") {
                pair.sites.allSatisfy { $0.leader.flatMap($0.member)?.hasMachine == true }
            }
            swap(from: old)
        }
        if old.isStandbySite {
            pair.east.tally["swaps", default: 0] += 1
        } else if faults == 0, !pair.hasFailed {
            old.complain("a swap fails without any fault")
        }
    }

    /// The requests of `matriarch swap-sites`.
    private func swap(from old: SimulatedCluster) {
        if !old.isStandbySite, change(old, to: SitePair.section, accepting: .nothing) != .done { return }
        if change(pair.other(than: old), to: .null, accepting: .nothing) == .conditionsNotMet { change(old, to: .null) }
    }

    /// Schedules a fault of one site, or of the link.
    private func disturb() {
        let delay = random.duration(upTo: .milliseconds(400))
        let lasts = random.duration(upTo: random.percent(30) ? .milliseconds(400) : .seconds(18))
        let site = random.percent(50) ? pair.east : pair.west
        guard random.percent(70), let kind = random.pick(Self.disturbances) else {
            let until = random.percent(50) ? \SitePair.cutUntil : \.blocksWALUntil
            return site.after(delay) { [unowned pair] in
                site.onLine?(
                    "FAULT of the link for \(lasts.milliseconds) ms\(until == \.cutUntil ? "" : ", only for WAL")")
                pair[keyPath: until] = pair.now + lasts
            }
        }
        var fault = Fault(kind, at: delay, lasts: lasts, target: random.below(site.all.count), choice: random.next())
        fault.hitsLeader = random.percent(70)
        site.after(delay) { site.begin(fault) }
    }

    private func promoteByMistake(_ site: SimulatedCluster) {
        if change(site, to: .null) != .conditionsNotMet {
            site.complain("the standby site does not refuse to be promoted beside a working partner")
        }
    }

    private func promoteDuringCut(_ new: SimulatedCluster) {
        pair.cutUntil = .distantFuture
        judge.allowsTwoWritersUntil = .distantFuture
        promoteInEmergency(new)
        pair.cutUntil = pair.now
        judge.allowsTwoWritersUntil = pair.now + Self.replacedSiteStopsWithin
        demoteReplaced(pair.other(than: new))
    }

    /// The lost site returns while the link works, so it must accept no write at all.
    private func promoteAfterLoss(of old: SimulatedCluster) {
        for member in old.all { old.killHost(member) }
        promoteInEmergency(pair.other(than: old))
        for member in old.all { old.after(random.duration(upTo: .seconds(3))) { old.startHost(member) } }
        demoteReplaced(old)
    }

    private func replace(_ old: SimulatedCluster) {
        promoteInEmergency(pair.other(than: old), accepting: .replacement)
        demoteReplaced(old)
    }

    private func promoteInEmergency(_ site: SimulatedCluster, accepting accepted: Partnership.Acceptance? = nil) {
        judge.isLossAccepted = true
        pair.east.tally["emergencies", default: 0] += 1
        pair.run(for: random.duration(upTo: .seconds(10)))
        change(site, to: .null, accepting: accepted)
        wait("the promoted site accepts writes") { site.writer != nil }
        pair.run(for: random.duration(upTo: .seconds(10)))
    }

    private func demoteReplaced(_ site: SimulatedCluster) {
        pair.run(for: site.ttl * 2 + .seconds(10))
        change(site, to: SitePair.section)
    }

    /// Asks a site's leader to change `standby_cluster`. Nil if no response arrives.
    @discardableResult
    private func change(
        _ site: SimulatedCluster, to section: JSONValue, accepting accepted: Partnership.Acceptance? = nil
    ) -> OperatorAnswer.Code? {
        guard let leader = site.leader.flatMap(site.member), leader.hasMachine else { return nil }
        // A replaced site has a restore_command of its own, which the command removes.
        var patch: JSONObject = ["standby_cluster": section]
        if var object = section.object {
            object["restore_command"] = .null
            patch["standby_cluster"] = .object(object)
        }
        patch["partner"] = accepted.map { ["accept": .string($0.rawValue)] }
        site.onLine?("REQUEST \(JSONValue.object(patch).serialized())")
        let id = site.ask(leader.name, .patchConfiguration(patch))
        pair.run(within: .seconds(150)) { site.answer(id) != nil || !leader.hasMachine }
        return site.answer(id)?.code
    }

    // MARK: - What must follow

    /// One site accepts writes, and all other members of both sites stream.
    private func settle() {
        wait("one site is the primary site, and the other follows it") {
            pair.sites.contains { site in
                let other = pair.other(than: site)
                return site.followsOwnPrimary(site.all) && other.followsRemote(other.all)
            }
        }
        pair.run(for: .seconds(5) + random.duration(upTo: .seconds(3)))
        judge.isLossAccepted = false
    }

    private func wait(_ what: String, until condition: () -> Bool) {
        if !pair.run(within: .seconds(180), until: condition), !pair.hasFailed {
            pair.east.complain("not within three minutes: \(what)")
        }
    }
}

extension Scenario {
    /// The settings of both sites. `SitesRun` draws the faults.
    package static func sites(seed: UInt64, store name: String? = nil) -> Scenario {
        var random = SplitMix(seed: seed &* 0x9E37_79B9_7F4A_7C15 ^ 0x517E)
        var scenario = Scenario(seed: seed)
        scenario.hasPartner = true
        scenario.zones = 0
        scenario.members = 1 + random.below(3)
        scenario.ttl = .seconds(random.percent(50) ? 5 : 10)
        scenario.loopWait = .seconds(2)
        scenario.store = store(named: name, &random)
        scenario.hasHooks = random.percent(30)
        scenario.hasFailsafe = random.percent(30)
        return scenario
    }
}
