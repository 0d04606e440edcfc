import Foundation
import Testing

@testable import OperatorCLI

/// What `doctor` concludes from the kernel's files about a server of the store.
@Suite final class StoreDiskTests {
    private let root = NSTemporaryDirectory() + "matriarch-disk-\(UInt64.random(in: .min ... .max))"
    private let device: String

    init() throws {
        try FileManager.default.createDirectory(atPath: root, withIntermediateDirectories: true)
        let found = StoreDisk.device(of: root)
        device = try #require(found)
    }

    deinit { try? FileManager.default.removeItem(atPath: root) }

    private func write(_ text: String, to path: String) throws {
        let file = URL(fileURLWithPath: "\(root)/\(path)")
        try FileManager.default.createDirectory(at: file.deletingLastPathComponent(), withIntermediateDirectories: true)
        try text.write(to: file, atomically: false, encoding: .utf8)
    }

    private func lock(by program: String, on device: String) throws {
        let numbers = device.split(separator: ":").compactMap { Int($0) }.map { String($0, radix: 16) }
        try write("1: FLOCK  ADVISORY  WRITE 7 \(numbers.joined(separator: ":")):131090 0 EOF\n", to: "proc/locks")
        try write(program + "\n", to: "proc/7/comm")
    }

    private func servers(_ section: String) -> [String] {
        StoreDisk.find(section: section, sharing: [root], root: root).map(\.server)
    }

    @Test func `only the lock of the configured store on the same device counts`() throws {
        try lock(by: "etcd", on: device)
        #expect(servers("etcd3") == ["etcd"] && servers("consul") == [] && servers("embedded") == [])
        try lock(by: "consul", on: device)
        #expect(servers("consul") == ["Consul"])
        try lock(by: "consul", on: "999:1")
        #expect(servers("consul") == [])
    }

    @Test(arguments: [("998:0", ["etcd"]), ("997:0", [])])
    func `a partition and a volume count as their disks`(disk: String, expected: [String]) throws {
        try lock(by: "etcd", on: "998:1")
        try write("998:0\n", to: "sys/sda/dev")
        try write("1\n", to: "sys/sda/sda1/partition")
        try write(disk + "\n", to: "sys/dev/block/\(device)/slaves/disk/dev")
        try FileManager.default.createSymbolicLink(
            atPath: "\(root)/sys/dev/block/998:1", withDestinationPath: "../../sda/sda1")
        #expect(servers("etcd3") == expected)
    }

    @Test func `ZooKeeper's transaction log counts, unless the server sees other file systems`() throws {
        let mounts = "36 35 8:1 / / rw\n"
        try write("java\n", to: "proc/7/comm")
        try write("java\0org.apache.zookeeper.server.quorum.QuorumPeerMain\0\(root)/zoo.cfg\0", to: "proc/7/cmdline")
        for process in ["7", "self"] { try write(mounts, to: "proc/\(process)/mountinfo") }
        try write("tickTime=500\ndataDir = \(root)\n", to: "zoo.cfg")
        #expect(servers("zookeeper") == ["ZooKeeper"])
        try write(mounts + "37 36 0:50 / \(root) rw\n", to: "proc/7/mountinfo")
        #expect(servers("zookeeper") == [])
        try write(mounts, to: "proc/7/mountinfo")
        try write("dataDir=\(root)\ndataLogDir=/proc\n", to: "zoo.cfg")
        #expect(servers("zookeeper") == [])
    }
}
