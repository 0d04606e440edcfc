import ClusterModel
import Glibc
import PluginInterfaces
import Synchronization
import SystemServices

/// Keeps the segments after recovery's position fetched, for as long as recovery moves on. It runs in a process of its own.
///
/// Recovery gets them only through `restore_command`, so whatever filters that command also filters them.
struct SegmentFetcher: Sendable {
    /// How many segments' worth of the disk stays free for recovery itself.
    private static let reserve: UInt64 = 32
    /// How long the segments wait for a recovery that asks for none.
    private static let patience = Duration.seconds(60)

    let place: any ArchivePlace
    let identifier: UInt64
    let dataDirectory: String
    let segmentSize: UInt64
    /// `fetch_ahead`
    let depth: Int
    var freeBytes: @Sendable (String) -> UInt64? = freeSpace

    private var store: FetchedAhead { FetchedAhead(dataDirectory: dataDirectory) }

    /// How many more segments may be fetched; negative if recovery needs the room of those that are.
    var room: Int {
        Int(clamping: (freeBytes(dataDirectory + "/pg_wal") ?? 0) / segmentSize) - Int(Self.reserve)
    }

    func run(after first: ArchivedName) async {
        let server = ServerRun(dataDirectory: dataDirectory)
        guard server.hasServer, let lock = store.acquire() else { return }
        store.note(position: first)
        var window = Window(position: first)
        let outcomes = Outcomes()
        await withDiscardingTaskGroup { group in
            var movedAt = ContinuousClock.now
            while let position = store.position, server.goesOn, case let room = room, room >= 0 {
                if window.position != position { movedAt = .now }
                for outcome in outcomes.take() { window.note(outcome) }
                let wanted = WorkAhead.segments(after: position, size: segmentSize, count: depth)
                let step = window.move(to: position, wanted: wanted, room: room)
                for name in step.outdated { unlink(store.path(name)) }
                for name in step.new {
                    let unfinished = store.begin(name)
                    group.addTask { outcomes.add(await fetch(name, to: unfinished)) }
                }
                let rest = ContinuousClock.now - movedAt
                let pause = min(max(rest / 32, .milliseconds(5)), .milliseconds(100))
                guard !window.isEmpty, rest < Self.patience || window.isBusy, (try? await Task.sleep(for: pause)) != nil
                else { break }
            }
            // Before a hanging archive answers: pg_rewind or a new copy of the data may come next.
            store.release(lock)
            group.cancelAll()
        }
    }

    private func fetch(_ name: ArchivedName, to unfinished: String) async -> Outcome {
        let began = ContinuousClock.now
        let isFound = (try? await place.fetch(name, to: unfinished, of: identifier)) == true
        return Outcome(
            name: name, isThere: store.end(name, at: unfinished, isFound: isFound),
            width: WorkAhead.width(whereOneTakes: .now - began, timeout: place.timeout))
    }

    private struct Outcome {
        let name: ArchivedName
        let isThere: Bool
        /// How many such fetches may be under way together.
        let width: Int
    }

    private final class Outcomes: Sendable {
        private let all = Mutex<[Outcome]>([])

        func add(_ outcome: Outcome) { all.withLock { $0.append(outcome) } }
        func take() -> [Outcome] { all.withLock { exchange(&$0, with: []) } }
    }

    /// Which segments are fetched, and which come next.
    private struct Window {
        private(set) var position: ArchivedName
        private var hasMoved = false
        private var underWay: Set<ArchivedName> = []
        private var fetched: Set<ArchivedName> = []
        /// Those that the archive has not delivered. Nothing behind them is requested.
        private var failed: Set<ArchivedName> = []
        /// How many may be under way together, by the time that the first one has taken alone.
        private var width: Int?

        init(position: ArchivedName) { self.position = position }

        var isBusy: Bool { !underWay.isEmpty }
        var isEmpty: Bool { underWay.isEmpty && fetched.isEmpty }

        mutating func note(_ outcome: Outcome) {
            underWay.remove(outcome.name)
            if outcome.isThere { fetched.insert(outcome.name) } else { failed.insert(outcome.name) }
            width = width ?? max(1, outcome.width)
        }

        /// Until recovery has asked for a second segment, only one is fetched: a delayed standby would not use more.
        mutating func move(to position: ArchivedName, wanted: [ArchivedName], room: Int)
            -> (new: [ArchivedName], outdated: [ArchivedName])
        {
            hasMoved = hasMoved || position != self.position
            self.position = position
            let outdated = fetched.subtracting(wanted + [position])
            fetched.subtract(outdated)
            failed.formIntersection(wanted + [position])
            let useful = wanted.prefix(hasMoved ? wanted.count : 1).prefix { !failed.contains($0) }
            let places = max(0, min(width ?? 1, room) - underWay.count)
            let lacking = useful.filter { !fetched.contains($0) && !underWay.contains($0) }
            let new = failed.contains(position) ? [] : Array(lacking.prefix(places))
            underWay.formUnion(new)
            return (new, Array(outdated))
        }
    }
}

extension FetchedAhead {
    /// Gives recovery a segment that is here or under way. Returns false if it has to fetch the segment itself.
    func deliver(_ name: ArchivedName, to path: String, until deadline: ContinuousClock.Instant) async -> Bool {
        guard isKept() else { return false }
        note(position: name)
        while isUnderWay(name), isKept(), .now < deadline, (try? await Task.sleep(for: .milliseconds(5))) != nil {}
        return isKept() && take(name, to: path)
    }
}
