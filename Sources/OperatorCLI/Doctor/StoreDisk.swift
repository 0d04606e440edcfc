import AgentConfiguration
import ClusterModel
import ClusterReports
import ConfigurationTree
import Glibc
import PluginInterfaces
import SystemServices

/// A server of the store that runs on this host, and keeps its data on a disk that the member uses too.
struct StoreDisk: Hashable, Sendable {
    /// Such as "ZooKeeper".
    var server: String
    var processID: Int32
    /// The member's directories on that disk.
    var directories: [String]

    var finding: DoctorFinding {
        DoctorFinding(
            .store, .warning,
            "the \(server) server on this host (process \(processID)) keeps its data on the same disk as "
                + "\(directories.joined(separator: " and ")): a busy disk delays the store, and if the disks of the store and "
                + "of the members hang together, even failsafe_mode cannot keep the primary running",
            remedy: "give the store's servers disks or hosts of their own")
    }
}

/// The servers run as other users, so only what the kernel shows to everybody is read. Where that does not tell, nothing is
/// reported. Blocks.
extension StoreDisk {
    /// A device's major and minor number, such as "8:1".
    typealias Device = String

    static func find(_ settings: Settings) -> [StoreDisk] {
        guard isOnThisHost(settings.store.node, section: settings.store.name) else { return [] }
        let data = settings.postgresql.dataDirectory
        var places = [data, settings.stateDirectory]
        if device(of: data + "/pg_wal") != device(of: data) { places.append(data + "/pg_wal") }
        return find(section: settings.store.name, sharing: places)
    }

    /// `root` is above `proc` and `sys`.
    static func find(section: String, sharing places: [String], root: String = "") -> [StoreDisk] {
        guard let server = ["zookeeper": "ZooKeeper", "etcd3": "etcd", "consul": "Consul"][section] else { return [] }
        let found = section == "zookeeper" ? zooKeepers(root) : lockHolders(named: server.lowercased(), root)
        return found.sorted { $0.key < $1.key }.compactMap { processID, devices in
            let theirs = Set(devices.flatMap { disks(of: $0, root) })
            let shared = places.filter { place in
                device(of: place).map { !theirs.isDisjoint(with: disks(of: $0, root)) } ?? false
            }
            return shared.isEmpty ? nil : StoreDisk(server: server, processID: processID, directories: shared)
        }
    }

    /// Whether the section names an address of this host. Otherwise a server here belongs to another store.
    static func isOnThisHost(_ node: ConfigurationNode, section: String) -> Bool {
        let words = ["hosts", "host", "url"].compactMap { node[$0]?.json }.flatMap { value in
            value.array?.compactMap(\.string) ?? value.string?.split(separator: ",").map(\.trimmed) ?? []
        }
        if words.isEmpty { return section == "consul" }
        return words.prefix(16).contains { word in
            guard let url = ServiceURL(word.contains("://") ? word : "tcp://" + word) else { return false }
            return ((try? HostLookup.addresses(of: url.address.host)) ?? []).contains { address in
                DeploymentCheck.Probes.host.bindingFailure(HostPort(host: address, port: 0)) == nil
            }
        }
    }

    // MARK: The servers

    /// etcd and a Consul server lock their database. A Consul client has none.
    private static func lockHolders(named program: String, _ root: String) -> [Int32: [Device]] {
        var found: [Int32: [Device]] = [:]
        // 1: FLOCK  ADVISORY  WRITE 612 fe:01:131090 0 EOF
        for line in text("\(root)/proc/locks").split(separator: "\n") {
            let fields = line.split(separator: " ")
            guard fields.count > 5, fields[1] == "FLOCK", let processID = Int32(fields[4]),
                text("\(root)/proc/\(processID)/comm").trimmed == program
            else { continue }
            let numbers = fields[5].split(separator: ":").prefix(2).compactMap { UInt32($0, radix: 16) }
            if numbers.count == 2 { found[processID, default: []].append("\(numbers[0]):\(numbers[1])") }
        }
        return found
    }

    /// ZooKeeper's command line names its configuration file, which names the directory of the transaction log.
    private static func zooKeepers(_ root: String) -> [Int32: [Device]] {
        var found: [Int32: [Device]] = [:]
        for processID in SystemFiles.processIDs(in: "\(root)/proc") ?? [] {
            guard text("\(root)/proc/\(processID)/comm").trimmed == "java" else { continue }
            let arguments = text("\(root)/proc/\(processID)/cmdline").split(separator: "\0")
            guard arguments.contains(where: { $0.hasPrefix("org.apache.zookeeper.server.") }),
                let file = arguments.last, file.hasPrefix("/"), hasOurMounts(processID, at: String(file), root)
            else { continue }
            var values: [String: String] = [:]
            for line in text(String(file)).split(separator: "\n") {
                let parts = line.split(separator: "=", maxSplits: 1).map(\.trimmed)
                if parts.count == 2 { values[parts[0]] = parts[1] }
            }
            guard let directory = values["dataLogDir"] ?? values["dataDir"], directory.hasPrefix("/"),
                let device = device(of: directory), hasOurMounts(processID, at: directory, root)
            else { continue }
            found[processID] = [device]
        }
        return found
    }

    /// Whether a path is on the same file system for another process. In a container it need not be.
    private static func hasOurMounts(_ processID: Int32, at path: String, _ root: String) -> Bool {
        func mounted(_ process: String) -> Substring? {
            // 36 35 254:1 /source /target rw ...
            let mounts = text("\(root)/proc/\(process)/mountinfo").split(separator: "\n").map {
                $0.split(separator: " ")
            }
            let above = mounts.filter { $0.count > 4 && ($0[4] == "/" || (path + "/").hasPrefix($0[4] + "/")) }
            // Of two mounts at one place, the later one hides the other.
            return above.reversed().max { $0[4].count < $1[4].count }?[2]
        }
        return mounted("\(processID)") == mounted("self")
    }

    // MARK: The disks

    static func device(of path: String) -> Device? {
        var status = stat()
        guard stat(path, &status) == 0 else { return nil }
        let number = UInt64(status.st_dev)
        let major = (number >> 8) & 0xFFF | (number >> 32) & 0xFFFF_F000
        let minor = number & 0xFF | (number >> 12) & 0xFFFF_FF00
        return "\(major):\(minor)"
    }

    /// The disks below a partition or a volume; otherwise the device itself.
    private static func disks(of device: Device, _ root: String, depth: Int = 8) -> [Device] {
        let place = "\(root)/sys/dev/block/\(device)"
        let parts =
            access(place + "/partition", F_OK) == 0
            ? [".."] : (SystemFiles.names(in: place + "/slaves") ?? []).map { "slaves/" + $0 }
        let below = parts.map { text("\(place)/\($0)/dev").trimmed }.filter { !$0.isEmpty }
        return below.isEmpty || depth == 0 ? [device] : below.flatMap { disks(of: $0, root, depth: depth - 1) }
    }

    private static func text(_ path: String) -> String {
        String(decoding: SystemFiles.read(path, limit: 4 << 20) ?? [], as: UTF8.self)
    }
}
