import Glibc

/// Information about a process from /proc.
package struct ProcessFacts: Hashable {
    package var state: Character
    package var parent: Int32
    package var group: Int32
    package var nice: Int
    /// In clock ticks since boot: identifies the process together with its ID.
    package var startTicks: UInt64
    /// The processor time that it has used, in clock ticks.
    package var ticks: UInt64

    /// Reads the data of a process; nil if it does not exist.
    package static func read(_ processID: Int32) -> ProcessFacts? {
        text(of: "/proc/\(processID)/stat").flatMap(ProcessFacts.init(stat:))
    }

    /// The same for each thread of a process.
    package static func threads(of processID: Int32) -> [ProcessFacts] {
        (SystemFiles.processIDs(in: "/proc/\(processID)/task") ?? []).compactMap { thread in
            text(of: "/proc/\(processID)/task/\(thread)/stat").flatMap(ProcessFacts.init(stat:))
        }
    }

    private static func text(of path: String) -> String? {
        SystemFiles.read(path).map { String(decoding: $0, as: UTF8.self) }
    }

    /// Whether a process has started others that still run.
    package static func hasChildren(_ processID: Int32) -> Bool { !children(of: processID).isEmpty }

    /// Some kernels are built without these lists.
    private static let hasListsOfChildren = access("/proc/thread-self/children", F_OK) == 0

    /// The children of a process, oldest first.
    ///
    /// On a host with many servers, each agent that read the whole process table would slow down all others.
    package static func children(of processID: Int32) -> [Int32] {
        guard hasListsOfChildren else {
            return (SystemFiles.processIDs() ?? []).filter { read($0)?.parent == processID }
        }
        return (SystemFiles.processIDs(in: "/proc/\(processID)/task") ?? []).flatMap { thread in
            let text = text(of: "/proc/\(processID)/task/\(thread)/children") ?? ""
            return text.split(whereSeparator: \.isWhitespace).compactMap { Int32($0) }
        }
    }

    /// The sum of some counters in a file such as /proc/PID/io.
    package static func sum(_ names: [String], in path: String) -> UInt64 {
        // Comparing bytes is many times faster than comparing characters.
        (SystemFiles.read(path) ?? []).split(separator: UInt8(ascii: "\n")).reduce(0) { sum, line in
            guard names.contains(where: { line.starts(with: $0.utf8) }) else { return sum }
            return sum &+ (UInt64(String(decoding: line.drop { !(48...57).contains($0) }, as: UTF8.self)) ?? 0)
        }
    }

    /// How often a process has gone to sleep.
    package static func sleeps(of processID: Int32) -> UInt64 {
        sum(["voluntary_ctxt_switches"], in: "/proc/\(processID)/status")
    }

    /// Parses the line; the program's name is in parentheses and may contain anything.
    package init?(stat text: String) {
        guard let close = text.utf8.lastIndex(of: UInt8(ascii: ")")) else { return nil }
        let fields = text.utf8[close...].dropFirst().split { $0 <= UInt8(ascii: " ") }.map(Substring.init)
        guard fields.count > 19, let state = fields[0].first, let parent = Int32(fields[1]),
            let group = Int32(fields[2]), let nice = Int(fields[16]), let ticks = UInt64(fields[19])
        else { return nil }
        self.state = state
        self.parent = parent
        self.group = group
        self.nice = nice
        self.startTicks = ticks
        self.ticks = (UInt64(fields[11]) ?? 0) &+ (UInt64(fields[12]) ?? 0)
    }

    /// Whether it has ended, even if it is still a zombie.
    package var isDead: Bool { state == "Z" || state == "X" }

    /// When it started, in seconds since 1970.
    package var startTime: Int64? {
        guard let text = Self.text(of: "/proc/stat") else { return nil }
        for line in text.split(separator: "\n") where line.hasPrefix("btime ") {
            guard let boot = Int64(line.dropFirst(6)) else { return nil }
            return boot + Int64(clamping: startTicks) / Int64(max(1, sysconf(Int32(_SC_CLK_TCK))))
        }
        return nil
    }
}
