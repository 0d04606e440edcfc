import ClusterModel
import Testing

@testable import HighAvailability

/// With `synchronous_zone_strict`, no step between two values lets the leader's own zone complete a commit.
struct ZoneStepTests {
    private static let near: Set<String> = ["n1", "n2", "n3"]

    /// Every value that keeps the rule.
    private static func values(isQuorum: Bool) -> [SynchronousNames] {
        let all = near.sorted() + ["f1", "f2"]
        return [.blocking]
            + (1..<1 << all.count).flatMap { bits in
                let names = all.indices.filter { bits >> $0 & 1 == 1 }.map { all[$0] }
                return (1...names.count).filter {
                    $0 > names.count(where: near.contains) && (isQuorum || $0 == names.count)
                }
                .map { SynchronousNames($0, of: names, isQuorum: isQuorum) }
            }
    }

    @Test(arguments: [true, false]) func `every mixture of two steps has a standby of another zone`(isQuorum: Bool) {
        let values = Self.values(isQuorum: isQuorum)
        for start in values {
            for wanted in values {
                var value = start
                for _ in 0..<4 where value != wanted {
                    let next = value.step(toward: wanted, neverOnly: Self.near)
                    let during = Acknowledgement(value).changing(to: next)
                    #expect(
                        during.names.count(where: Self.near.contains) < during.number, "\(value.text) to \(next.text)")
                    #expect(next.number == value.number || next.folded == value.folded)
                    value = next
                }
                #expect(value == wanted, "from \(start.text)")
            }
        }
    }
}
