import ClusterModel
import Glibc
import HighAvailability
import PeerClient
import PluginInterfaces
import Testing

@testable import AgentRuntime

struct GrantFileTests {
    @Test func `a grant is read back unchanged, from a file that only its owner can read`() throws {
        try withStateDirectory(["grants"]) { state in
            let record = GrantRecord(
                holder: "pg1", until: SystemClock.now() + .seconds(7), lasts: .seconds(10), round: .max, instance: 3,
                newestFence: Fence(era: 2, number: 99))
            try state.save(record)
            #expect(state.grants() == .record(record))
            var status = stat()
            #expect(stat("\(state.path)/grants", &status) == 0)
            #expect(status.st_mode & 0o777 == 0o600)
            try state.save(GrantRecord(newestFence: Fence(era: 0, number: 5)))
            #expect(state.grants() == .record(GrantRecord(newestFence: Fence(era: 0, number: 5))))
        }
    }

    @Test func `a refused term, the list and sync outlast a reboot, a leadership does not`() throws {
        try withStateDirectory(["grants"]) { state in
            let list = FailsafeList(["pg1": "http://a", "pg2": "http://b", "pg3": "http://c"], majorityLeader: "pg1")
            var record = GrantRecord(newestFence: Fence(era: 0, number: 9))
            record.refusedFence = Fence(era: 0, number: 8)
            record.list = list
            record.sync = SyncState(leader: "pg1", quorum: 1, standbys: ["pg2", "pg3"])
            record.leadership = SavedLeadership(
                fence: record.newestFence, lease: .seconds(5), lists: [list, list.unanimous])
            try state.save(record)
            #expect(state.grants() == .record(record))
            let text = String(decoding: state.read("grants") ?? [], as: UTF8.self)
            try state.write("grants", Array(text.replacing(StateDirectory.boot, with: "another").utf8))
            record.leadership = nil
            #expect(state.grants() == .record(record))
        }
    }

    @Test func `after a reboot a grant counts with its full duration`() throws {
        try withStateDirectory(["grants"]) { state in
            let text = #"""
                {"boot":"another","machine":"x","holder":"pg1","until_ns":5,"lasts_ms":4000,"round":"1","instance":"2","newest_term":"0.7"}
                """#
            try state.write("grants", Array(text.utf8))
            let now = Instant(nanoseconds: 1_000_000_000)
            guard case .record(let record) = state.grants(at: now) else {
                Issue.record("no record")
                return
            }
            #expect(record.until == now + .seconds(4) && record.holder == "pg1")
            #expect(record.newestFence == Fence(era: 0, number: 7))
        }
    }

    @Test(arguments: [
        "", "{", "[]", "{}", #"{"holder":"pg1"}"#,
        #"{"holder":"pg1","until_ns":1,"lasts_ms":-1,"newest_term":"0.1"}"#,
        #"{"holder":"pg1","until_ns":1,"lasts_ms":1,"newest_term":"one"}"#,
        // A term that a store or a member once named by mistake.
        #"{"holder":"pg1","until_ns":1,"lasts_ms":1,"newest_term":"4294967295.1"}"#,
    ])
    func `a damaged or missing record is reported as unreadable`(text: String) throws {
        try withStateDirectory(["grants"]) { state in
            func isUnreadable() -> Bool { if case .unreadable = state.grants() { true } else { false } }
            #expect(isUnreadable())
            try state.write("grants", Array(text.utf8))
            #expect(isUnreadable())
            var complaint: String?
            _ = state.grants { complaint = $0 }
            #expect(complaint?.contains("\(state.path)/grants") == true)
        }
    }

    @Test func `the exchange is Patroni's, and only its exact answer counts as a grant`() throws {
        let body = FailsafeExchange.body(
            of: GrantRequest(
                name: "pg1", connURL: "postgres://h/postgres", apiURL: "http://h/patroni", lasts: .seconds(4),
                fence: Fence(era: 1, number: 2), round: 3, instance: 4, slots: ["pg1": LSN(5)]))
        #expect(body["name"]?.string == "pg1" && body["slots"]?["pg1"]?.integer == 5)
        #expect(body["conn_url"]?.string == "postgres://h/postgres" && body["api_url"]?.string == "http://h/patroni")
        #expect(body[Member.ownField]?["lease_ms"]?.integer == 4000)
        #expect(
            FailsafeExchange.answer(.init(status: 200, body: "Accepted", position: LSN(7), lasts: nil))
                == .granted(nil, position: LSN(7)))
        #expect(FailsafeExchange.answer(.init(status: 502, body: "x")) == .off)
        for (status, text) in [(200, "accepted"), (200, "Accepted\n"), (200, ""), (503, "Accepted"), (500, "no")] {
            guard case .refused = FailsafeExchange.answer(.init(status: status, body: text)) else {
                Issue.record("\(status) \(text) counts as a grant")
                continue
            }
        }
    }
}
