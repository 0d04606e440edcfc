import ClusterModel

@testable import HighAvailability

/// Worlds for table tests: they are changed as the machine changes them.
extension World {
    mutating func changeView(_ change: (inout ClusterView) -> Void) {
        guard var view else { return }
        change(&view)
        store.show(view)
    }

    mutating func take(_ sample: PostgresSample) {
        server.samples.take(sample, nextAt: now)
    }

    mutating func grant(_ record: GrantRecord) {
        grants.resume(record, until: record.until, at: now)
    }
}

extension HAMachine {
    /// An event from the store with which the machine began.
    mutating func handle(_ event: StoreEvent, at moment: Moment) -> Reaction {
        handle(.store(0, event), at: moment)
    }
}
