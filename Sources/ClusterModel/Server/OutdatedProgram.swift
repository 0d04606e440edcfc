/// A program that a member still runs although another version of it has been installed on its host.
public enum OutdatedProgram: String, Hashable, Sendable, CaseIterable {
    case postgresql
    case agent
    case guardProcess = "guard"

    /// Whether a restart of PostgreSQL replaces it.
    public var isReplacedByRestart: Bool { self != .agent }

    /// The programs in a stored list. Words of later releases are ignored.
    public static func all(in list: JSONValue?) -> [OutdatedProgram] {
        allCases.filter { list?.array?.contains(.string($0.rawValue)) == true }
    }
}
