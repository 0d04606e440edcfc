import Glibc

/// Old data that was moved aside: a renamed data directory, with its external WAL and tablespaces.
package struct OldData: Hashable, Sendable {
    package var path: String
    /// The external directories that it uses.
    package var outside: [String]

    package init(path: String, outside: [String] = []) {
        self.path = path
        self.outside = outside
    }

    package var places: [String] { [path] + outside }

    /// Its size on disk, in bytes. Blocks: examines every file.
    package func size() -> UInt64 { places.reduce(0) { $0 + Files.diskUsage($1) } }

    /// A shell command that removes it.
    package var removal: String {
        "rm -rf " + places.map { "'" + $0.replacing("'", with: "'\\''") + "'" }.joined(separator: " ")
    }
}
