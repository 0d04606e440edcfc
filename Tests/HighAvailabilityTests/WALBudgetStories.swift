import ClusterModel
import Simulation
import Testing

@testable import HighAvailability

/// Replication slots that fill the disk.
struct WALBudgetStories {
    /// The leader writes 1 MB/s, while one standby is away, and looks at its disk once a minute.
    private func fill(
        _ cluster: SimulatedCluster, _ leader: String, minutes: Int, free: (Int) -> UInt64
    ) {
        for minute in 0..<minutes {
            for _ in 0..<6 {
                cluster.write(10_000_000)
                cluster.run(for: .seconds(10))
            }
            cluster.deliver(
                cluster[leader], .diskMeasured([FreeSpace(path: "/data", bytes: free(minute), holdsWAL: true)]))
            cluster.run(for: .seconds(1))
        }
    }

    @Test func `a slot is named long before the disk is full, and again when half of the time is gone`() throws {
        let (cluster, leader, others) = try calmCluster()
        cluster.killHost(cluster[others[0]])
        fill(cluster, leader, minutes: 5) { _ in 200_000_000_000 }
        #expect(cluster.decisions(leader, "slots.disk").isEmpty, "there is room for two days")
        fill(cluster, leader, minutes: 10) { _ in 20_000_000_000 }
        #expect(cluster.decisions(leader, "slots.disk").isEmpty, "a quarter of an hour is no trend")
        fill(cluster, leader, minutes: 12) { _ in 20_000_000_000 }
        let warnings = cluster.decisions(leader, "slots.disk")
        #expect(warnings.count == 1, "\(warnings.map(\.text))")
        #expect(warnings.first?["slot"]?.string == others[0])
        #expect(warnings.first?.text.contains("the disk will be full in about 5 h") == true, "\(warnings)")
        #expect(warnings.first?.text.contains("Bring the member back") == true)
        // The slot of a member that is away for half an hour is dropped.
        fill(cluster, leader, minutes: 2) { _ in 5_000_000_000 }
        #expect(cluster.decisions(leader, "slots.disk").count == 2)
        #expect(cluster[leader].machine?.status.tightSlots.map(\.name) == [others[0]])
        #expect(cluster.decisions(leader, "disk.filling").isEmpty, "the slots explain it")
    }

    @Test func `a disk that something else fills is named as well`() throws {
        let (cluster, leader, _) = try calmCluster()
        fill(cluster, leader, minutes: 6) { UInt64(26 - 2 * $0) << 30 }
        #expect(cluster.decisions(leader, "disk.filling").isEmpty, "it may end as soon as it has begun")
        fill(cluster, leader, minutes: 6) { UInt64(14 - 2 * $0) << 30 }
        let warnings = cluster.decisions(leader, "disk.filling")
        #expect(warnings.count == 2, "\(warnings.map(\.text))")
        #expect(
            warnings.first?.text == "the disk of /data has 12 GB left and will be full in about 6 min", "\(warnings)")
        #expect(cluster[leader].machine?.status.disks.warnings.count == 1)
    }

    @Test func `a disk that fills a second time is named again`() throws {
        let (cluster, leader, _) = try calmCluster()
        fill(cluster, leader, minutes: 12) { UInt64(26 - 2 * $0) << 30 }
        let before = cluster.decisions(leader, "disk.filling").count
        fill(cluster, leader, minutes: 12) { UInt64(26 - 2 * $0) << 30 }
        #expect(cluster.decisions(leader, "disk.filling").count > before)
    }

    @Test(arguments: ReplicationSlot.ofAgent, [100, 100_000] as [UInt64])
    func `the agent's own slot is named only if the disk is short`(name: String, megabytes: UInt64) throws {
        let (cluster, leader, _) = try calmCluster()
        var machine = try #require(cluster[leader].machine)
        var sample = try #require(machine.world.sample)
        sample.slots = [ReplicationSlot(name: name, isActive: false, restartLSN: sample.position)]
        sample.writeLSN = LSN(sample.position.bytes + (500 << 20))
        sample.checkpoint = .init(location: sample.position, redo: sample.position)
        machine.world.settings.minimumFreeSpace = 256 << 20
        machine.world.server.samples.take(sample, nextAt: .distantFuture)
        machine.diskMeasured([FreeSpace(path: "/data", bytes: megabytes << 20, holdsWAL: true)])
        #expect(machine.status.tightSlots.map(\.name) == (megabytes < 256 ? [name] : []))
    }
}
