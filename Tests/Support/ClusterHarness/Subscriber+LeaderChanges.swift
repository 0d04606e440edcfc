import ClusterModel
import Glibc
import TestServers

/// A way to make another member the leader.
package enum LeaderChange: String, CaseIterable, Sendable {
    case switchover
    /// The leader's host becomes unreachable, and all its processes are killed.
    case lostHost = "lost-host"
    /// The leader loses contact with the store and the standbys, but not with the subscriber.
    case cut
}

extension Subscriber {
    /// The result of a change of leader.
    package struct Outcome {
        package var old: TestCluster.Member
        package var new: TestCluster.Member
        /// Whether the old leader, with all subscriptions connected, committed a row that the new leader does not have.
        package var wasLeftWithOldLeader = false
    }

    /// Waits until both standbys stream, have permanent copies of the slots, and are synchronous if the mode is `quorum`.
    /// Returns the leader.
    @discardableResult
    package func waitUntilReady(within seconds: Double = 120) throws -> TestCluster.Member {
        try waitUntil("the cluster is ready for a failover", within: seconds, every: 0.3) {
            let leader = try cluster.leader()
            try keepWriting(on: leader)
            for member in cluster.members where member !== leader {
                let copies = try cluster.query(
                    member,
                    "select string_agg(slot_name, ',') from pg_replication_slots "
                        + "where synced and not temporary and invalidation_reason is null")
                try check(
                    Set(copies.split(separator: ",").map(String.init)) == Set(slots.map(\.rawValue)),
                    "\(member.name) has copies of the slots '\(copies)'")
            }
            let rows = try cluster.list()
            let streaming = rows.count { $0["state"]?.string == "streaming" }
            let synchronous = rows.count { ["sync_standby", "quorum_standby"].contains($0["role"]?.string ?? "") }
            let standbys = cluster.members.count - 1
            let wanted = ["quorum": standbys, "true": 1][cluster.plan.synchronousMode] ?? 0
            try check(streaming == standbys && synchronous >= wanted, rows.map(\.summary).joined(separator: ", "))
            try check(try isConnected(to: leader), "a subscription is not connected to \(leader.name)")
            return leader
        }
    }

    /// Replaces the leader. The fault lasts until ``repair(_:)``.
    ///
    /// - Parameter candidate: which standby a switchover specifies, counted from zero.
    package func changeLeader(
        _ old: TestCluster.Member, by change: LeaderChange, candidate: Int = 0
    ) throws -> Outcome {
        guard let network = cluster.network else { throw SystemFailure("the cluster has no networks") }
        let others = cluster.members.filter { $0 !== old }
        var stranded: Int64?
        switch change {
        case .switchover:
            // A standby that has just rejoined is ineligible for a moment.
            try waitUntil("the switchover is accepted", within: 60, every: 0.5) {
                if (try? cluster.leader()).map({ $0 !== old }) == true { return true }
                let result = try cluster.matriarch([
                    "switchover", "--force", "--candidate", others[candidate % others.count].name,
                ])
                try check(result.status == 0, result.output)
                return true
            }
        case .lostHost:
            try lose(old)
        case .cut:
            try network.part([old.host], from: others.map(\.host) + cluster.storeServers.map(\.host))
            // On a busy machine the lease may have expired by now.
            if let id = try? insert(on: old), (try? isConnected(to: old)) == true { stranded = id }
        }
        var outcome = Outcome(old: old, new: try waitForLeader(among: others))
        if let stranded {
            outcome.wasLeftWithOldLeader =
                try cluster.query(outcome.new, "select count(*) from changes where id = \(stranded)") == "0"
        }
        return outcome
    }

    /// Makes a member's host unreachable, and kills its processes.
    package func lose(_ member: TestCluster.Member) throws {
        let pids = try cluster.everything(member)
        // Stopped first: the peers must neither receive a reset nor see the agent react to the cut.
        for pid in pids { kill(pid, SIGSTOP) }
        try cluster.network?.isolate(member.host)
        try cluster.killAll(member)
    }

    /// Ends all cuts, and starts the member's agent if it was killed.
    package func repair(_ member: TestCluster.Member) throws {
        try cluster.healNetwork()
        if member.agentPid == nil { try cluster.start(member) }
    }

    /// Waits until one of these members leads and accepts writes. It does not ask the others, which may be unreachable.
    package func waitForLeader(among members: [TestCluster.Member]) throws -> TestCluster.Member {
        try waitUntil("one of \(members.map(\.name)) leads", within: 90, every: 0.2) {
            let leader = members.first {
                (try? LocalHTTP.call("GET", host: $0.host, port: $0.restPort, "/primary", within: 2))?.status == 200
            }
            guard let leader, try cluster.isWritable(leader) else { return nil }
            try keepWriting(on: leader)
            return leader
        }
    }

    private func isConnected(to member: TestCluster.Member) throws -> Bool {
        try cluster.query(member, "select count(*) from pg_replication_slots where slot_type = 'logical' and active")
            == "\(slots.count)"
    }
}
