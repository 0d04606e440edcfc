#if ZooKeeper
    import ClusterModel

    /// The role of the connected server.
    enum ServerRole: Hashable, Sendable {
        /// A server without an ensemble; this does not change.
        case standalone
        /// The ensemble's leader, until another one is elected.
        case leader
        /// A follower, an observer, or unknown: use the more careful calculation.
        case follower
    }

    /// Calculates until when the session certainly exists, from the acknowledged proofs. Pure.
    ///
    /// A *proof* is a transaction that was committed while our session existed: a `multi` with only checks, which goes
    /// through the quorum like any other. *s* is the instant just before it was sent, and *E* the earliest instant at
    /// which the session can expire.
    ///
    /// **The lifetime is not constant.** Each connect negotiates it again: the server limits what the client asks for
    /// to its own minSessionTimeout and maxSessionTimeout, by default 2 and 20 ticks, and the leader sets the expiry to
    /// now plus that, even if this is earlier than before (`ZooKeeperServer.processConnectRequest`,
    /// `ExpiryQueue.update`). A former follower may still deliver updates with the lifetime of an earlier connect. So
    /// *G* is the smallest lifetime of all connects. The ensemble stores only *C*, the lifetime with which the session
    /// was created. A new leader gives the session C again, and begins after the last proof that the old one committed.
    /// With *u* an instant after which the leader has certainly updated the session: **E = min(u + G, s + C)**.
    ///
    /// **Connected to the leader** (or to a standalone server): the leader updates the session when the request
    /// arrives (`ZooKeeperServer.submitRequestNow`), before the proposal. So u = s.
    ///
    /// **Connected to a follower**: a forwarded write does not update the session on the leader. The follower records
    /// it in its own table (`LearnerSessionTracker`) and sends that table in its reply to the leader's next ping,
    /// every half tick (`Leader.lead`, `Learner.ping`). An answered proof shows that the connection between the two
    /// worked, because its proposal and commit used it, in order. Between two proofs that are sent a little more than
    /// half a tick apart, there is at least one ping. The first proof's update is at the latest in the reply to that
    /// ping, which precedes the third proof's request in the stream to the leader. So u = s(k-2), where k, k-1 and k-2
    /// are proofs at least that far apart. This assumes that the leader sends its pings while it processes requests.
    /// Proofs that are closer together count as one.
    ///
    /// **After a connect to a follower**, the first proof is enough: the follower answers the connect only after the
    /// leader has updated the session (`Learner.validateSession`, `Leader.revalidateSession`), or has created it. The
    /// proof shows that this was not a leader that others had replaced, because a follower closes its connections when
    /// it loses its leader. So u is an instant before the connect: when the handle was opened, when the newest
    /// proof on the previous connection was sent, or when that connection was dropped on purpose.
    ///
    /// **With heartbeats only** (needs `sync_limit` and `tick_time`): a server that answers a read had contact with
    /// its leader at most syncLimit ticks ago, and the session expires T = min(G, C) after the last update that reached
    /// the leader. Two ticks cover the ping interval and rounding, and one renewal interval r covers the previous
    /// answer. So E = s + T - (syncLimit + 2) ticks - r.
    ///
    /// One case remains: a server grants less than before, and the connection is lost before the client reads that.
    /// Until the next connect, E is then too late.
    struct ProofLedger: Hashable, Sendable {
        /// The calculation without writes.
        struct Heartbeat: Hashable, Sendable {
            var interval: Duration
            /// (syncLimit + 2) ticks + r.
            var lag: Duration
        }

        /// C, or less if it is not known.
        let created: Duration
        /// What must be left of the lease if heartbeats are used: see ``SessionRequest/shortestLease``.
        var shortestLease = Duration.zero
        /// G.
        private(set) var granted: Duration
        /// The lifetime that the next connect asks for: the client library repeats what it was granted last.
        private var asked: Duration
        private let syncLimit: Int?
        private let configuredTick: Duration?
        /// The tickTime that a server told, or that follows from a lifetime that was raised to the minimum.
        private var seenTick: Duration?
        /// Whether it is the tickTime of the current leader, whose pings matter.
        private var isLeadersTick = false
        /// An instant before the current connection was made, if one is known.
        private var connectedAfter: Instant?
        /// The number of the current connection.
        private var connection = 1
        /// The last connection that was dropped on purpose, and when.
        private var dropped = 0
        private var droppedDuring: ClosedRange<Instant>?
        /// When the latest acknowledged proof on this connection was sent.
        private(set) var latest: Instant?
        /// When the acknowledged proofs were sent, in ascending order; only those that are still needed.
        private(set) var proofs: [Instant] = []
        /// The latest E that a renewal has returned.
        private var promised: Instant?
        /// Whether the last renewal was for the leader key, and whether `promised` was.
        private var isHolding = true
        private var isLeasePromised = false

        /// - Parameters:
        ///   - created: the lifetime with which the session was created; nil if it is created now.
        ///   - granted: the lifetime that the server granted.
        ///   - asked: the requested lifetime. If more was granted, that is the minimum, by default two ticks.
        ///   - tick: the servers' tickTime, if configured.
        ///   - openedAt: an instant before the first connect.
        init(
            created: Duration? = nil, granted: Duration, asked: Duration, tick: Duration?, syncLimit: Int?,
            openedAt: Instant?
        ) {
            self.created = created ?? granted
            self.granted = granted
            self.asked = asked
            self.syncLimit = syncLimit
            configuredTick = tick
            connectedAfter = openedAt
            note(granted)
        }

        /// T: the session lives at least as long after each update.
        var lifetime: Duration { min(created, granted) }

        private var tick: Duration? { configuredTick ?? seenTick }

        /// Half a tick plus half of the margin: the minimum distance between proofs through a follower. If the leader's
        /// tick is not known, a sixth of the lifetime is assumed to be enough, which is true for lifetimes above three
        /// ticks.
        private var gap: Duration {
            let careful = granted / 6 * 0.9
            guard let tick else { return careful }
            let exact = tick / 2 + .milliseconds(25)
            return configuredTick != nil || isLeadersTick ? exact : max(exact, careful)
        }

        /// E' - F of the safety rules and the margin before E': PostgreSQL is stopped that long before E.
        private var stopTime: Duration {
            .milliseconds(5) + lifetime / 100 + min(max(lifetime / 8, .milliseconds(400)), .seconds(2))
                + min(.seconds(1), lifetime / 6)
        }

        /// Set if the calculation with heartbeats is configured and leaves enough time.
        var heartbeat: Heartbeat? {
            guard let tick, let syncLimit else { return nil }
            let interval = lifetime / 10
            let lag = tick * (syncLimit + 2) + interval
            let isEnough = lifetime - lag - stopTime >= max(interval * 3, interval + shortestLease)
            return isEnough ? Heartbeat(interval: interval, lag: lag) : nil
        }

        /// How often to renew.
        ///
        /// The interval is the same with the leader as with a follower, because the connection may move to a follower
        /// at any time. Then three proofs must fit in before the deadline from the last one with the leader.
        func interval(_ role: ServerRole) -> Duration {
            if let heartbeat { return heartbeat.interval }
            if role == .standalone { return lifetime / 4 }
            // If C is the shorter one, each proof counts, however close to the last one.
            guard let tick, created >= granted else { return lifetime / 6 }
            return max(lifetime / 6, tick / 2 + .milliseconds(50))
        }

        /// How many proofs before the newest one the expiry is calculated from, as far as more frequent proofs can
        /// compensate for that. Proofs that are closer together than the gap would count as one.
        func intervalsBehind(_ role: ServerRole) -> Int {
            guard role == .follower, heartbeat == nil else { return 0 }
            return (lifetime - stopTime) / 5 >= gap ? 2 : 0
        }

        /// Renewals that are closer together than this do not move E sooner.
        func shortestInterval(_ role: ServerRole) -> Duration {
            if let heartbeat { return heartbeat.interval }
            return role == .follower ? gap + .milliseconds(25) : .zero
        }

        /// How far E is behind the newest renewal, apart from ``intervalsBehind(_:)``.
        func lag(_ role: ServerRole) -> Duration {
            if let heartbeat { return heartbeat.lag }
            return role == .follower && intervalsBehind(role) == 0 ? interval(role) * 2 : .zero
        }

        /// Before this instant another proof would prove nothing; nil if the next one can be sent at once.
        func worthwhile(_ role: ServerRole) -> Instant? {
            guard let latest, claim(role) == nil, let first = proofs.first else { return nil }
            // The second proof must be a gap after the first, and the third a gap after the second.
            let middle = proofs.first { $0 >= first + gap }
            return max(latest, (middle ?? first) + gap)
        }

        // MARK: What happens

        /// Called for each further connection. Proofs on the old one say nothing about the new follower, except that
        /// they were sent before this connect.
        mutating func connect(granted negotiated: Duration) {
            connection += 1
            connectedAfter = latest ?? connectedAfter
            latest = nil
            proofs = []
            granted = min(granted, negotiated)
            isLeadersTick = false
            note(negotiated)
        }

        /// A connection was dropped on purpose. So the connection of each later proof was made after that began.
        mutating func drop(connection number: Int, during time: ClosedRange<Instant>) {
            dropped = number
            droppedDuring = time
        }

        private mutating func note(_ negotiated: Duration) {
            if negotiated > asked { seenTick = negotiated / 2 }
            asked = negotiated
        }

        /// A server has told its tickTime.
        mutating func learn(tick: Duration, isLeaders: Bool) {
            seenTick = tick
            isLeadersTick = isLeaders
        }

        /// A renewal begins, for the leader key or for the session alone.
        mutating func renew(holding: Bool) {
            isHolding = holding
            if !holding { isLeasePromised = false }
        }

        /// Records an acknowledged proof.
        mutating func acknowledge(sent: Instant) {
            if let latest, latest > sent { return }
            latest = sent
            if let time = droppedDuring, connection > dropped, sent > time.upperBound {
                connectedAfter = max(connectedAfter ?? time.lowerBound, time.lowerBound)
            }
            // Proofs out of order prove nothing that is still needed.
            proofs.removeAll { $0 + granted <= sent }
            // It is always safe to omit a proof, and many close together add nothing.
            if let last = proofs.last, sent - last < gap / 16 { return }
            proofs.append(sent)
            if let start = spaced(before: sent), let first = proofs.firstIndex(of: start) { proofs.removeFirst(first) }
        }

        // MARK: What it proves

        /// E according to the recorded proofs; nil if they prove nothing.
        func expiry(_ role: ServerRole) -> Instant? {
            guard let latest, let updated = role == .follower ? spaced(before: latest) ?? connectedAfter : latest
            else { return nil }
            return min(updated + granted, latest + created)
        }

        /// E according to an answered heartbeat that was sent at this instant.
        func expiry(heartbeatSent sent: Instant) -> Instant? {
            heartbeat.map { sent + lifetime - $0.lag }
        }

        /// Whether the first proof on this connection extends a lease that is running, whatever the server's role is.
        func gainsByConnect(at now: Instant) -> Bool {
            guard let promised, let connectedAfter else { return false }
            return promised - now > stopTime && connectedAfter + lifetime > promised + interval(.follower)
        }

        /// E as the result of a renewal; nil while it is worth waiting for further proofs.
        mutating func promise(_ role: ServerRole) -> Instant? {
            guard let expiry = claim(role) else { return nil }
            promised = expiry
            isLeasePromised = isHolding
            return expiry
        }

        private func claim(_ role: ServerRole) -> Instant? {
            guard let latest, let expiry = expiry(role) else { return nil }
            // After a shorter lifetime was granted, what was promised before does not hold any more. Correct it at
            // once, however little time is left.
            if let promised, expiry < promised { return expiry }
            // A lease that is running need not wait for more proofs, as after a change of servers.
            if let promised, isLeasePromised, expiry >= promised, promised - latest > stopTime { return expiry }
            return isEnough(expiry, latest, role) ? expiry : nil
        }

        /// Whether the next two proofs, which are needed to extend it, can come in time. They cannot if the last update that is
        /// certain is that of a connect or a proof long ago. A running lease takes what it gets, and no lease is longer than one
        /// from proofs at the usual interval.
        private func isEnough(_ expiry: Instant, _ latest: Instant, _ role: ServerRole) -> Bool {
            if role != .follower || expiry - latest >= stopTime + interval(role) * 5 / 2 { return true }
            guard let updated = spaced(before: latest) else { return false }
            return isLeasePromised && promised.map { $0 > latest } == true
                || latest - updated <= max(interval(role), gap) * 5 / 2
        }

        /// Whether a new connection is the fastest way to confirm the session. After it, one proof is enough, because
        /// the latest one was sent shortly before the connect. Without it, two more are needed.
        ///
        /// - Parameter roundTrip: how long the latest proof took. A connect with TLS or a login takes several times as long.
        func needsConnect(_ role: ServerRole, roundTrip: Duration = .zero) -> Bool {
            guard let latest, let expiry = expiry(role), gap * 2 > .milliseconds(500), !isEnough(expiry, latest, role)
            else {
                return false
            }
            if roundTrip * 5 < gap * 2 { return true }
            // A slow server is left only if a running lease would not last for two more proofs, but may for a connect.
            guard isLeasePromised, let promised else { return false }
            let left = promised - latest - roundTrip - stopTime
            return left < interval(role) * 2 && left > roundTrip
        }

        /// The latest proof that is followed by two others, each a gap apart, up to the given one.
        private func spaced(before last: Instant) -> Instant? {
            guard let middle = proofs.last(where: { $0 <= last - gap }) else { return nil }
            return proofs.last { $0 <= middle - gap }
        }
    }
#endif
