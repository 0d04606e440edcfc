import ClusterHarness
import Glibc
import TestServers
import Testing

/// Standbys whose data directory and WAL are on separate disks.
@Suite(.serialized) struct DataPlaceTests {
    @Test(.timeLimit(.minutes(30)))
    func `a standby that has lost its data directory, but not its WAL, is copied again`() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        plan.postgresqlLines = ["  basebackup: [{waldir: '@DIR@/wal disk'}]"]
        try await TestCluster.with(plan, starts: false) { cluster in
            let standby = try Self.startInOrder(cluster)
            try cluster.killAll(standby)
            removeTree(standby.dataDirectory)
            try makeDirectory(standby.dataDirectory, mode: 0o700, account: cluster.environment.account)
            try cluster.start(standby)
            try cluster.waitUntilStreams(standby, within: 120)
            let place = linkTarget("\(standby.dataDirectory)/pg_wal")
            try check(place == "\(standby.directory)/wal disk", "the WAL is in \(place ?? "the data directory")")
        }
    }

    @Test(
        .enabled(if: SmallDisk.obstacle() == nil, "small disks can only be mounted by root"), .timeLimit(.minutes(30)))
    func `a data directory that is a mount point is bootstrapped, copied and reinitialized`() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        // A copy does not fit beside the mount point.
        plan.diskBytes = 24 << 20
        try await TestCluster.with(plan, starts: false) { cluster in
            for member in cluster.members {
                try makeDirectory(member.dataDirectory, mode: 0o700, account: cluster.environment.account)
                try cluster.mountDisk(at: member.dataDirectory, 600 << 20)
            }
            defer { for member in cluster.members { SmallDisk.unmount(member.dataDirectory) } }
            let standby = try Self.startInOrder(cluster)
            let mark = "\(standby.dataDirectory)/mark"
            try writePrivate("", to: mark, account: cluster.environment.account)
            try cluster.requireCommand(["reinit", standby.name, "--force", "--wait"], on: standby)
            try cluster.waitUntilStreams(standby, within: 120)
            try check(access(mark, F_OK) != 0, "the old data is still in its place")
            try cluster.stopAll()
        }
    }

    /// Returns the standby.
    private static func startInOrder(_ cluster: TestCluster) throws -> TestCluster.Member {
        let (leader, standby) = (cluster.members[0], cluster.members[1])
        try cluster.start(leader)
        try waitUntil("there is a leader", within: 120) { try cluster.isWritable(leader) }
        try cluster.start(standby)
        try cluster.waitUntilStreams(standby, within: 120)
        return standby
    }
}
