import ClusterModel
import Simulation

/// Every placing of up to two faults in a small cluster, with time divided into slots. Nothing is random.
///
/// A placing is a kind of fault, a member, a slot, and the member that acts first in it. Each placing runs to its
/// end, because a working cluster must be reachable from every state.
package struct Exploration: Sendable {
    package var members: Int
    package var faults: Int
    /// The length of a slot. A fault begins at the start of its slot.
    package var slot: Duration = .milliseconds(700)
    package var slots: Int
    package var kinds: [FaultKind]
    package var ttl: Duration = .seconds(3)

    package init(members: Int, faults: Int, slots: Int = 5, kinds: [FaultKind] = Exploration.allKinds) {
        self.members = members
        self.faults = faults
        self.slots = slots
        self.kinds = kinds
    }

    /// One fault of each kind for members, connections and the store, and the requests of operators.
    package static let allKinds: [FaultKind] = [
        .killAgent, .freezeAgent, .killGuard, .freezeGuard, .freezeAgentAndGuard, .crashServer, .freezeServer,
        .killHost, .killEverything, .cutStore, .cutPeers, .cutHost, .deaf, .storeOutage, .storeElection, .slowStart,
        .slowPromotion, .hangingStop, .heldReplication, .switchover, .failover, .restart, .pause, .stopAgent,
        .stopByHand, .restartByHand, .killByHand, .promoteByHand, .renameMember,
    ]

    /// Faults that affect the store or all members. The order of the members makes no difference to them.
    private static let shared: Set<FaultKind> = [.killEverything, .storeOutage, .storeElection]

    /// One fault in each place.
    private var placings: [Fault] {
        var result: [Fault] = []
        for kind in kinds {
            for target in 0..<(Self.shared.contains(kind) ? 1 : members) {
                for place in 0..<slots {
                    result.append(
                        Fault(
                            kind, at: slot * place, lasts: ttl * 11 / 10, target: target,
                            choice: UInt64(place * 2 + target)))
                }
            }
        }
        return result
    }

    /// The number of runs.
    package var count: Int {
        let single = placings.count
        let placed = 1 + single + (faults > 1 ? single * (single + 1) / 2 : 0)
        return placed * orders.count
    }

    private var orders: [[Int]] {
        func permutations(_ rest: [Int]) -> [[Int]] {
            if rest.count <= 1 { return [rest] }
            return rest.flatMap { first in permutations(rest.filter { $0 != first }).map { [first] + $0 } }
        }
        return permutations(Array(0..<members))
    }

    /// The scenario with this number, which must be below `count`.
    package func scenario(_ number: Int) -> Scenario {
        let orders = self.orders
        let placings = self.placings
        var scenario = Scenario(seed: 1)
        scenario.members = members
        scenario.ttl = ttl
        scenario.jitter = .zero
        scenario.order = orders[number % orders.count]
        var rest = number / orders.count
        if rest == 0 { return scenario }
        rest -= 1
        if rest < placings.count {
            scenario.faults = [placings[rest]]
            return scenario
        }
        rest -= placings.count
        // Pairs with repetition, row by row.
        var first = 0
        while rest >= placings.count - first {
            rest -= placings.count - first
            first += 1
        }
        let pair = [placings[first], placings[first + rest]]
        scenario.faults = pair.sorted { $0.at < $1.at }
        return scenario
    }
}
