import ClusterModel
import Glibc
import SystemServices

/// The limits of pushing and fetching segments before PostgreSQL asks for them.
enum WorkAhead {
    /// How long the files that are under way together should take at most. It leaves a wide margin to their timeout.
    static func time(of timeout: Duration) -> Duration { timeout / 4 }

    /// How many files may be under way together. They end in time even if the archive is no faster with several.
    static func width(whereOneTakes one: Duration, timeout: Duration) -> Int {
        Int(min(16, time(of: timeout) / max(one, .milliseconds(1))))
    }

    /// The segments after this one, on its timeline.
    static func segments(after name: ArchivedName, size: UInt64, count: Int) -> [ArchivedName] {
        guard name.kind == .segment, let first = name.segment(size: size)?.next else { return [] }
        return sequence(first: first, next: \.next).prefix(count).compactMap { ArchivedName($0.name) }
    }
}

/// One run of the server for which work is done ahead. That work ends when the server begins to stop, or is killed. Blocks.
struct ServerRun: Sendable {
    private let file: String
    /// Nil if a person has called the command, with no server.
    private let postmaster: Substring?

    init(dataDirectory: String) {
        file = dataDirectory + "/postmaster.pid"
        postmaster = Self.lines(of: file).first
    }

    var hasServer: Bool { postmaster != nil }

    var goesOn: Bool {
        let lines = Self.lines(of: file)
        guard lines.first == postmaster, lines.dropFirst(7).first != "stopping" else { return false }
        return postmaster.flatMap { pid_t($0) }.map { $0 > 0 && kill($0, 0) == 0 } ?? true
    }

    private static func lines(of file: String) -> [Substring] {
        guard let bytes = SystemFiles.read(file, limit: 1 << 14) else { return [] }
        return String(decoding: bytes, as: UTF8.self).split(separator: "\n", omittingEmptySubsequences: false)
    }
}
