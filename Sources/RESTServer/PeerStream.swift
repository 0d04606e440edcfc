import ClusterModel
import HighAvailability
import NIOCore
import Synchronization

/// Writes a member's status stream while both sides are connected.
struct PeerStream: Sendable {
    var control: any AgentControl
    var now: @Sendable () -> Instant
    var place: OpenStreams.Place

    /// Writes lines until the client disconnects, the server ends its streams, or the task is cancelled.
    func run(on channel: any Channel, write: (String) async throws -> Void) async throws {
        let (wakes, wake) = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
        place.onEnd { wake.finish() }
        let control = control
        let changes = Task {
            for await _ in control.statusChanges() { wake.yield() }
        }
        var interval = Self.interval(control.status())
        // Time alone changes a status only while it is uncertain whether the view of the store is still valid.
        let look: @Sendable () -> Void = { if control.status().storeSilentSince != nil { wake.yield() } }
        var beat = PeerBeat(interval: interval, now: now, look: look)
        channel.triggerUserOutboundEvent(beat, promise: nil)
        defer {
            changes.cancel()
            beat.end()
        }
        wake.yield()
        var pacer = PeerStreamPacer()
        var isFirst = true
        for await _ in wakes {
            let now = now()
            let status = control.status()
            let document = MemberReport.document(status: status, now: now)
            let isSent = pacer.shallSend(document, now: now)
            if isSent { try await write(JSONValue.object(Mask.report(document)).serialized() + "\n") }
            beat.statusWasLookedAt(isSent: isSent, now: now)
            if pacer.isBehind {
                // A delayed change is checked again after its second; an extra check is harmless.
                channel.eventLoop.scheduleTask(in: TimeAmount(PeerStreamPacer.interval)) { wake.yield() }
            }
            let wanted = Self.interval(status)
            if isFirst || wanted != interval {
                // Announce longer heartbeat intervals before they start.
                isFirst = false
                interval = wanted
                beat.end()
                try await write(PeerBeat.line(interval))
                beat = PeerBeat(interval: interval, now: self.now, look: look)
                beat.statusWasLookedAt(isSent: true, now: now)
                channel.triggerUserOutboundEvent(beat, promise: nil)
            }
        }
    }

    private static func interval(_ status: AgentStatus) -> Duration {
        PeerBeatRules.interval(
            lease: status.leaseLasts, isLeading: status.leaderUntil != nil, wanted: status.beatsEvery)
    }
}

/// The timer of one stream. The connection's handler runs it on the event loop, because heartbeats must be cheap: they
/// wake no task and no other thread.
final class PeerBeat: Sendable {
    let interval: Duration
    /// The heartbeat line: nothing has changed, and the next line follows within this time.
    let line: String
    private let rules = Mutex(PeerBeatRules())
    private let now: @Sendable () -> Instant
    private let look: @Sendable () -> Void

    init(interval: Duration, now: @escaping @Sendable () -> Instant, look: @escaping @Sendable () -> Void) {
        self.interval = interval
        self.line = Self.line(interval)
        self.now = now
        self.look = look
    }

    /// The heartbeat line. It is late after one and a half intervals, which only members that announce that keep to.
    static func line(_ interval: Duration) -> String {
        "{\"heartbeat\":true,\"next_ms\":\(interval.milliseconds),\"late_ms\":\((interval * 3 / 2).milliseconds)}\n"
    }

    func statusWasLookedAt(isSent: Bool, now: Instant) {
        rules.withLock { $0.statusWasLookedAt(isSent: isSent, now: now) }
    }

    /// Called before the end of the answer is written; no line may follow.
    func end() {
        rules.withLock { $0.end() }
    }

    /// Called once per interval. Returns true if the line must be written.
    func beat() -> Bool {
        let now = now()
        let action = rules.withLock { $0.beat(now: now) }
        if action.looks { look() }
        return action.saysSo
    }
}
