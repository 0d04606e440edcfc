import ClusterModel
import Glibc
import PluginInterfaces

/// What an agent remembers of the WAL in an archive: a few numbers for each directory. A new one remembers nothing.
struct WALListing: Sendable {
    /// The last parts of the segments' names in each directory.
    fileprivate var segments = ListingMemory<[Range<UInt64>]>()
    fileprivate var historyFiles = ListingMemory<[Timeline: [String]]>()
    fileprivate var validHistories = ListingMemory<Bool>()

    /// From here on it remembers.
    mutating func beginPass(at now: ContinuousClock.Instant = .now, wall: Int = time(nil)) {
        segments.beginPass(at: now, wall: wall)
        historyFiles.beginPass(at: now, wall: wall)
        validHistories.beginPass(at: now, wall: wall)
    }

    /// Has the places of these files read again. Returns whether any was remembered.
    mutating func doubt(_ names: [String], in wal: String) -> Bool {
        var wasRemembered = false
        for path in Set(names.compactMap { ArchivedName($0)?.directory }).map({ "\(wal)/\($0)" }) {
            if segments.doubt(path) || historyFiles.doubt(path) { wasRemembered = true }
        }
        return wasRemembered
    }
}

/// The listing of the WAL.
extension ClusterDirectory {
    /// Reads all of it afresh. Nil if commands keep it.
    ///
    /// - Parameters:
    ///   - timeline: the one that recovery is to follow; nil: the newest. Only its history is in the result.
    ///   - first: the earliest timeline on which such a recovery may begin. Only the history files of later ones are checked.
    func archivedWAL(on timeline: Timeline?, since first: Timeline? = nil) throws(PluginFailure) -> ArchivedWAL? {
        var listing = WALListing()
        return try archivedWAL(on: timeline, since: first, &listing)
    }

    func archivedWAL(
        on timeline: Timeline?, since first: Timeline?, _ listing: inout WALListing
    ) throws(PluginFailure) -> ArchivedWAL? {
        guard let path = wal else { return nil }
        var wal = try segments(in: path, &listing)
        let files = try listing.historyFiles.value(at: path + "/history") { () throws(PluginFailure) in
            try historyFiles()
        }
        for number in files.keys.sorted(by: >) {
            if wal.histories.isEmpty || number == timeline {
                wal.histories[number] = try history(of: number, among: files)
            } else if timeline == nil, let first, number > first {
                for file in files[number] ?? [] {
                    let isValid = try listing.validHistories.value(at: file) { () throws(PluginFailure) in
                        try history(of: number, among: [number: [file]]) != nil
                    }
                    if isValid { wal.otherHistories.insert(number) } else { listing.validHistories.forget(file) }
                }
            }
        }
        return wal
    }

    /// The paths of the history files. A timeline may have one in each form.
    func historyFiles() throws(PluginFailure) -> [Timeline: [String]] {
        guard let directory = wal.map({ $0 + "/history" }) else { return [:] }
        var files: [Timeline: [String]] = [:]
        for file in try fileNames(in: directory) ?? [] {
            guard let name = ArchivedName(file: file), name.kind == .history,
                let number = Hexadecimal.number(name.text.prefix(8))
            else { continue }
            files[Timeline(number), default: []].append("\(directory)/\(file)")
        }
        return files
    }

    /// Nil if it has no valid history file.
    func history(of timeline: Timeline, among files: [Timeline: [String]]) throws(PluginFailure) -> TimelineAncestry? {
        for path in files[timeline] ?? [] {
            if let text = try read(path), let history = TimelineAncestry(timeline: timeline, text: text) {
                return history
            }
        }
        return nil
    }

    private func segments(in path: String, _ listing: inout WALListing) throws(PluginFailure) -> ArchivedWAL {
        var found: [(directory: String, prefix: UInt64, numbers: [Range<UInt64>])] = []
        for directory in try fileNames(in: path) ?? [] where directory.utf8.count == 16 {
            guard let prefix = ArchivedName.number(directory.utf8) else { continue }
            let place = "\(path)/\(directory)"
            let numbers = try listing.segments.value(at: place) { () throws(PluginFailure) in
                let files = try fileNames(in: place) ?? []
                return Self.runs(of: files.compactMap { ArchivedName.segmentNumber(ofFile: $0, in: directory) })
            }
            found.append((directory, prefix, numbers))
        }
        let names = found.lazy.flatMap { directory, _, numbers in
            numbers.joined().lazy.compactMap { number -> ArchivedName? in
                let digits = String(number, radix: 16, uppercase: true)
                return ArchivedName(directory + String(repeating: "0", count: 8 - digits.count) + digits)
            }
        }
        guard let size = segmentSize(names, in: path) else { return ArchivedWAL() }
        var wal = ArchivedWAL(segmentSize: size)
        let count = (1 << 32) / size
        for (_, prefix, numbers) in found.sorted(by: { $0.prefix < $1.prefix }) {
            let base = (prefix & 0xFFFF_FFFF) * count
            for run in numbers.map({ $0.clamped(to: 0..<count) }) {
                wal.add(base + run.lowerBound..<base + run.upperBound, on: Timeline(UInt32(prefix >> 32)))
            }
        }
        return wal
    }

    private static func runs(of numbers: [UInt64]) -> [Range<UInt64>] {
        var runs: [Range<UInt64>] = []
        for number in numbers.sorted() {
            let start = runs.last.map { number <= $0.upperBound } == true ? runs.removeLast().lowerBound : number
            runs.append(start..<number + 1)
        }
        return runs
    }

    /// All segments of a cluster have one size. A damaged one does not keep the others from being seen.
    func segmentSize(_ names: some Sequence<ArchivedName>, in path: String) -> UInt64? {
        for name in names.prefix(100) {
            let place = "\(path)/\(name.directory)/\(name.text)"
            let source = (try? ByteSource.any(place, keys: keys)) ?? nil
            if let bytes = try? source?.read(SegmentHeader.size), let header = SegmentHeader(bytes) {
                return header.segmentSize
            }
        }
        return nil
    }
}
