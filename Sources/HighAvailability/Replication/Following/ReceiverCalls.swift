import ClusterModel

/// When PostgreSQL should connect to its upstream at once.
///
/// A standby that lost its upstream tries again by itself, once in `wal_retrieve_retry_interval` (5 s). That is often
/// enough for an upstream that is dead, and too late for one that is back.
package struct ReceiverCalls: Hashable, Sendable {
    /// An upstream that answers. Whatever changes in it may have ended the stream, or may let a new one begin.
    struct Upstream: Hashable, Sendable {
        var target: UpstreamTarget
        var timeline: Timeline?
        var isInRecovery: Bool?
    }

    private var upstream: Upstream?
    /// The last upstream that answered.
    private var last: UpstreamTarget?
    /// Whether that was a standby when it last said so.
    private var wasInRecovery: Bool?
    private var retries = Backoff(first: .milliseconds(250), longest: .seconds(60))
    /// When PostgreSQL is next sampled, and told to reconnect if it is not streaming; nil if it streams or no upstream responds.
    private(set) var dueAt: Instant?
    /// The upstream is back: PostgreSQL is called at once, because what was last seen of its stream is older.
    private(set) var isUrgent = false

    package init() {}

    /// Notes the upstream, nil if there is none that answers, and whether the last sample showed a stream from it.
    mutating func note(_ upstream: Upstream?, isStreaming: Bool, at now: Instant, random: UInt64) {
        guard upstream != self.upstream || dueAt == nil && !isStreaming && upstream != nil else { return }
        // An upstream that was restarted: PostgreSQL waits before it tries again. After a change of its settings it is
        // connecting already.
        let isRestarted = self.upstream == nil && upstream != nil && upstream?.target == last
        // A promotion ends the streams that the server had as a standby.
        let isPromoted =
            upstream?.isInRecovery == false && wasInRecovery == true && upstream?.target == last
        let isBack = isRestarted || isPromoted
        self.upstream = upstream
        if let upstream {
            wasInRecovery = upstream.isInRecovery ?? (upstream.target == last ? wasInRecovery : nil)
            last = upstream.target
        }
        retries.reset()
        let pause = retries.pause(random)
        dueAt = upstream == nil ? nil : isBack ? now : now + pause
        isUrgent = isBack
    }

    /// A later sample has shown that the standby is streaming.
    mutating func settle() {
        dueAt = nil
    }

    /// PostgreSQL was told to reconnect.
    mutating func called(at now: Instant, random: UInt64) {
        dueAt = now + retries.pause(random)
        isUrgent = false
    }
}

extension HAMachine {
    /// Has PostgreSQL connect at once if its upstream answers and nothing is streamed from it.
    mutating func keepReceiver() -> Instant? {
        let isStreaming = world.sample?.receiver?.status == "streaming"
        world.server.receiving.calls.note(
            world.answeringUpstream, isStreaming: isStreaming, at: world.now, random: world.random)
        guard let due = world.server.receiving.calls.dueAt, !world.stopping.isLeaving else { return nil }
        if world.now < due { return due }
        if !world.server.receiving.calls.isUrgent, let sample = world.sample, world.server.samples.failures == 0 {
            // An older sample does not show what has begun or ended since.
            if sample.takenAt < due {
                world.server.samples.due(at: world.now)
                return nil
            }
            if isStreaming {
                world.server.receiving.calls.settle()
                return nil
            }
        }
        world.server.receiving.calls.called(at: world.now, random: world.random)
        emit(.wakeReceiver)
        return world.server.receiving.calls.dueAt
    }
}

extension World {
    fileprivate var answeringUpstream: ReceiverCalls.Upstream? {
        guard isServerUp, !server.mayAcknowledge, job == nil, case .some(.some(let target)) = server.receiving.upstream,
            !peers.isUnreachable(target.name), let peer = peers[target.name], peer.isAccepting
        else { return nil }
        return ReceiverCalls.Upstream(target: target, timeline: peer.timeline, isInRecovery: peer.isInRecovery)
    }
}
