import ClusterModel
import PluginInterfaces
import StoreConformance
import Testing

@testable import EmbeddedStore

/// The tests whose subject is a duration. They need an idle machine.
@Suite(.serialized) struct EmbeddedRealTimeTests {
    @Test(arguments: StoreCases.expiring) func isPunctual(_ storeCase: StoreCase) async throws {
        try await withTemporaryDirectory { directory in
            var test = embeddedStore(in: directory, lifetime: .seconds(1))
            test.expiryLateness = .seconds(2)
            test.signalLateness = .seconds(2)
            try await storeCase.run(test)
        }
    }

    @Test func aCallOnALockedStoreEndsAtItsDeadline() async throws {
        try await withTemporaryDirectory { directory in
            let one = try await StoreClient.open("pg1", on: embeddedStore(in: directory))
            let stuck = try SQLiteConnection(path: directory + "/store.db")
            try stuck.execute("BEGIN IMMEDIATE")
            let before = SystemClock.now()
            let write = StoreTransaction(
                id: TransactionID(nextNumber()), compares: [], writes: [.put("config", [], .permanent)])
            #expect(await !one.store.commit(write, within: .milliseconds(200)).isCommitted)
            #expect(SystemClock.now() - before < .seconds(2))
            try stuck.execute("ROLLBACK")
            await one.close()
        }
    }
}
