package import ClusterModel

/// The disks that a new copy of the data needs, each once.
package struct CopyDisks: Sendable {
    /// What lies, or is to lie, in a directory.
    package struct Usage: Hashable, Sendable {
        package var path: String
        package var bytes: UInt64

        package init(path: String, bytes: UInt64) {
            self.path = path
            self.bytes = bytes
        }
    }

    /// For the WAL that is written during the copy.
    package static let walReserve: UInt64 = 64 << 20

    package private(set) var all: [CopyDisk] = []
    /// The device numbers of `all`.
    private var devices: [UInt64] = []

    /// Looks how much is free. Blocks.
    package init(_ needs: [Usage]) {
        for need in needs {
            // The directory may not exist yet.
            var place = need.path
            while Files.facts(place) == nil, place != "/", place != "." { place = Files.parent(place) }
            guard let device = Files.facts(place)?.device, let free = DiskSpace.free(place) else { continue }
            if let index = devices.firstIndex(of: device) {
                let (sum, isTooLarge) = all[index].needed.addingReportingOverflow(need.bytes)
                all[index].needed = isTooLarge ? .max : sum
            } else {
                devices.append(device)
                all.append(CopyDisk(path: need.path, needed: need.bytes, free: free))
            }
        }
    }

    /// Notes what old data occupies on these disks. Blocks.
    package mutating func count(old: [Usage]) {
        for usage in old {
            guard let device = Files.facts(usage.path)?.device, let index = devices.firstIndex(of: device) else {
                continue
            }
            all[index].old += usage.bytes
        }
    }
}

extension DataDirectory {
    /// What this data occupies, with its external WAL and tablespaces, but without old data that a mount point has. Blocks:
    /// examines every file.
    package func usage() -> [CopyDisks.Usage] { Self.usage(of: parts) }

    /// The number of files in the same places. Blocks.
    package func countFiles() -> Int {
        func count(_ path: String) -> Int {
            guard Files.facts(path, followingLinks: false)?.isDirectory == true else { return 1 }
            return ((try? Files.list(path)) ?? []).reduce(1) { $0 + count(path + "/" + $1) }
        }
        return parts.reduce(0) { $0 + count($1) }
    }

    private var parts: [String] {
        ((try? Self.content(of: path)) ?? []).map { path + "/" + $0 } + ((try? outsideLinks()) ?? []).map(\.target)
    }

    package static func usage(of places: [String]) -> [CopyDisks.Usage] {
        places.map { CopyDisks.Usage(path: $0, bytes: Files.diskUsage($0)) }
    }
}
