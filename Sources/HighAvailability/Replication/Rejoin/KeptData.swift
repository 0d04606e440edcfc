public import ClusterModel

/// Diverged data that is kept on this host, so that an operator can look for lost writes.
public struct KeptData: Hashable, Sendable {
    public var name: String
    /// When it was set aside.
    public var time: WallTime
    /// In bytes.
    public var size: UInt64
    /// How many lost transactions it has; nil if that is not known.
    public var transactions: Int?

    public init(name: String, time: WallTime, size: UInt64, transactions: Int? = nil) {
        self.name = name
        self.time = time
        self.size = size
        self.transactions = transactions
    }
}

/// How much diverged data is kept (`diverged_data`).
public struct KeptDataLimits: Hashable, Sendable {
    public var count: Int
    /// In bytes, all together.
    public var size: UInt64

    public init(count: Int, size: UInt64) {
        self.count = count
        self.size = size
    }

    /// What is beyond the limits, in the order in which it is to be removed. Never the newest.
    ///
    /// The oldest goes first; but before it what has no lost transaction, such as copies that never streamed.
    func surplus(_ kept: [KeptData]) -> [KeptData] {
        let older = kept.sorted { ($0.time, $0.name) < ($1.time, $1.name) }.dropLast()
        var left = kept.count
        var bytes = kept.reduce(UInt64(0)) { sum, data in
            let (sum, isBeyond) = sum.addingReportingOverflow(data.size)
            return isBeyond ? .max : sum
        }
        return (older.filter { $0.transactions == 0 } + older.filter { $0.transactions != 0 }).prefix { data in
            guard left > count || bytes > size else { return false }
            left -= 1
            bytes -= min(bytes, data.size)
            return true
        }
    }
}

extension HAMachine {
    /// Removes what is beyond the limits, but only while this member streams from a leader: until then the data might be
    /// the best that there is.
    mutating func keptDataListed(_ kept: [KeptData]) {
        guard world.isRunningStandby, let sample = world.sample, sample.receiver?.status == "streaming",
            let leader = world.view?.leader, leader.name != world.me, world.leaderTimeline == sample.timeline
        else { return }
        let surplus = world.settings.keptData.surplus(kept)
        if surplus.isEmpty { return }
        for data in surplus {
            record(
                "data.removeDiverged", .action,
                "removing the diverged data \(data.name), because the limits in diverged_data are exceeded",
                [
                    Fact("name", data.name), Fact("size_bytes", number: data.size),
                    Fact("transactions", number: data.transactions),
                ])
        }
        emit(.removeKeptData(surplus.map(\.name)))
    }
}
