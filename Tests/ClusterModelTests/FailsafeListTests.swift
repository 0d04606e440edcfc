import ClusterModel
import Testing

struct FailsafeListTests {
    private func list(_ count: Int) -> FailsafeList {
        FailsafeList(
            Dictionary(uniqueKeysWithValues: (1...count).map { ("pg\($0)", "http://\($0)") }), majorityLeader: "pg1")
    }

    @Test(arguments: [(2, 2, 1), (3, 2, 2), (4, 3, 2), (5, 3, 3)])
    func `a leader needs more than half of the members, and a candidate half`(members: Int, leader: Int, candidate: Int)
    {
        let list = list(members)
        for count in 1...members {
            let names = Set((1...count).map { "pg\($0)" } + ["stranger"])
            #expect(list.allows("pg1", with: names) == (count >= leader))
            #expect(list.unanimous.allows("pg1", with: names) == (count == members))
            #expect(list.isBlocked(by: names) == (count >= candidate))
        }
    }

    @Test func `a majority is enough only for the leader that has written the list`() {
        #expect(!list(3).allows("pg2", with: ["pg1"]))
    }

    @Test func `a program that does not know the rule finds only the leader's name`() {
        #expect(list(3).stored.keys.sorted() == ["majority/pg2", "majority/pg3", "pg1"])
        #expect(FailsafeList(stored: list(3).stored) == list(3))
        #expect(list(3).unanimous.stored == list(3).members)
        #expect(FailsafeList(stored: list(3).members) == list(3).unanimous)
    }
}
