import ClusterModel
import HighAvailability

/// The remote cluster of a standby cluster: one primary, whose agents are not part of the simulation.
extension SimulatedCluster {
    /// Adds the remote primary, with the data of a member or with data of its own.
    package func addRemote(copying name: String? = nil) {
        let node = SimulatedMember(name: RemoteCluster.name, index: 0, settings: MachineSettings())
        if let name, let source = member(name) {
            node.postgres.copy(source.postgres)
        } else {
            node.postgres.identifier = "7999999999999999999"
            node.postgres.branch.number = newBranch()
        }
        node.postgres.run = .init(isPrimary: true, started: newBranch())
        node.postgres.state = .inProduction
        node.apiURL = "http://10.9.9.9:8008/patroni"
        remote = node
    }

    /// The leader streams from the remote primary, and all others from the leader or from the member in their
    /// `replicatefrom`.
    package func followsRemote(_ living: [SimulatedMember]) -> Bool {
        guard let leader = store.leader?.value.name, let remote else { return false }
        return living.allSatisfy { member in
            guard member.postgres.isStreaming, member.postgres.branch == remote.postgres.branch,
                let upstream = member.postgres.run?.upstream
            else { return false }
            if member.name == leader { return upstream == RemoteCluster.name }
            return upstream == leader || upstream == member.settings.tags.replicateFrom
        }
    }

    /// Old data is removed for a copy only while another member serves, so one member that may lead must have room.
    package func makeRoomForRemoteData(on living: [SimulatedMember]) {
        let fit = living.filter { !$0.settings.tags.isNoFailover && $0.postgres.identifier != nil }
        guard remote != nil, let first = fit.first, isExcused(.noRoomAnywhere, if: fit.allSatisfy(\.postgres.lacksRoom))
        else { return }
        first.postgres.lacksRoom = false
    }

    /// Clients of the remote cluster write.
    package func writeRemotely(_ bytes: UInt64 = 100_000) {
        guard let remote else { return }
        remote.postgres.lsn = LSN(remote.postgres.lsn.bytes + bytes)
        replicate()
    }

    /// The remote cluster has a new primary, which lacks the last bytes of the old one.
    package func failOverRemotely(losing bytes: UInt64 = 0) {
        guard let remote else { return }
        remote.postgres.lsn = LSN(remote.postgres.lsn.bytes - min(bytes, remote.postgres.lsn.bytes))
        remote.postgres.promote(branchNumber: newBranch())
        remote.postgres.controlTimeline = remote.postgres.branch.timeline
        replicate()
    }

    /// Turns this cluster into a standby cluster, or into an independent one.
    package func followRemote(_ follows: Bool) {
        store.setConfiguration("standby_cluster", follows ? ["host": "10.9.9.9", "port": 5432] : .null)
        for member in all {
            member.settings.standbyCluster = follows ? RemoteCluster(host: "10.9.9.9", port: "5432") : nil
            deliver(member, .settings(member.settings))
        }
        signalAll()
    }
}
