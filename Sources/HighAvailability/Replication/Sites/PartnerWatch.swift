package import ClusterModel

/// The partner site as this site's leader sees it, for `list`, the page and the metrics.
package struct PartnerStatus: Hashable, Sendable {
    /// The role that the partner last reported; nil if it has not responded yet.
    package var role: Partnership.Role?
    package var isReachable = false
    /// The WAL that only the primary site has, and the age of its oldest part; nil if that is not known.
    package var bytesAtRisk: UInt64?
    package var timeAtRisk: Duration?
    /// What needs attention; nil if all is well.
    package var problem: String?
    /// All of this in one sentence.
    package var text = ""

    package var json: JSONValue {
        var object: JSONObject = [
            "reachable": .bool(isReachable), "healthy": .bool(problem == nil), "text": .string(text),
        ]
        object["role"] = role.map { .string($0.rawValue) }
        object["bytes_at_risk"] = bytesAtRisk.map { .integer(Int64(clamping: $0)) }
        object["ms_at_risk"] = timeAtRisk.map { .integer($0.milliseconds) }
        return .object(object)
    }
}

/// Measures how far the standby site is behind the primary site.
struct PartnerWatch: Hashable, Sendable {
    private struct Mark: Hashable, Sendable {
        var position: LSN
        var at: Instant
    }

    /// Positions of the primary site that the standby site has not reached, oldest first.
    private var marks: [Mark] = []
    private(set) var status: PartnerStatus?
    private var problemSince: Instant?
    private var isLogged = false
    private var isStandby = false
    private var role = Partnership.Role.primary

    /// What was measured no longer holds once this site has another role.
    mutating func forget(unless isStandby: Bool, _ role: Partnership.Role) {
        guard (isStandby, role) != (self.isStandby, self.role) else { return }
        self.isStandby = isStandby
        self.role = role
        status = nil
        marks = []
    }

    /// Returns for how long the standby site has lacked the oldest WAL that it lacks.
    mutating func lag(written: LSN, received: LSN, at now: Instant) -> Duration {
        marks.removeAll { $0.position <= received || $0.position > written }
        if written > marks.last?.position ?? received { marks.append(Mark(position: written, at: now)) }
        // The remaining marks are further apart, and the oldest stays.
        if marks.count > 256 { marks = stride(from: 0, to: marks.count, by: 2).map { marks[$0] } }
        return marks.first.map { max(.zero, now - $0.at) } ?? .zero
    }

    /// Returns whether to log the status: a problem has outlasted a swap, or such a problem has ended.
    mutating func note(_ status: PartnerStatus, at now: Instant) -> Bool {
        self.status = status
        problemSince = status.problem == nil ? nil : problemSince ?? now
        let isLasting = problemSince.map { now - $0 >= .seconds(15) } ?? false
        defer { isLogged = isLasting }
        return isLasting != isLogged
    }
}

extension HAMachine {
    mutating func watchPartner() {
        guard world.partner.exists, world.term != nil else { return world.sites.watch = PartnerWatch() }
        let other = world.sites.other(at: world.partner.urls, since: world.now - PartnerRules.longestAge)
        guard other.isSettled else { return }
        let leaders = other.earlier.filter { $0.site.leader == $0.member.name }
        let last = other.leader ?? leaders.max { $0.member.askedAt < $1.member.askedAt }
        let site = other.site ?? last?.site
        var status = PartnerStatus(role: site?.shownRole, isReachable: other.site != nil)
        status.problem = world.problem(with: other)
        let follows = world.isStandbyCluster ? status.role == .primary : status.role == .standby
        if follows, !world.isReplaced, let last, let theirs = last.member.position, let own = world.position {
            let (written, received) = world.isStandbyCluster ? (theirs, own) : (own, theirs)
            let at = other.leader?.member.askedAt ?? world.now
            let lag = world.sites.watch.lag(written: written, received: received, at: at)
            // What an unreachable primary site has written since its last response is unknown.
            let isBlind = world.isStandbyCluster && other.leader == nil
            status.bytesAtRisk = isBlind ? nil : written.bytes(aheadOf: received)
            let heardAt = max(last.member.askedAt, world.server.receiving.movedAt)
            status.timeAtRisk = isBlind ? max(lag, world.now - heardAt) : lag
        }
        status.text = status.sentence(name: site?.scope ?? world.partner.urls[0])
        if world.sites.watch.note(status, at: world.now) {
            record("site.partner", status.problem == nil ? .action : .warning, status.text)
        }
    }
}

extension PartnerStatus {
    static func size(_ bytes: UInt64) -> String { bytes < 1 << 20 ? "\(bytes) bytes" : FreeSpace.size(bytes) }

    fileprivate func sentence(name: String) -> String {
        var text = "Partner site \(name): \(role?.rawValue ?? "role unknown")"
        if let seconds = timeAtRisk.map({ $0.milliseconds / 1000 }) {
            text +=
                bytesAtRisk.map {
                    ", \(Self.size($0)) and \(seconds) s of WAL at risk"
                }
                ?? ", up to \(seconds) s of WAL at risk"
        }
        return text + (problem.map { "; \($0)" } ?? "")
    }
}

extension SiteReport {
    /// The role follows from `standby_cluster` even before the site's leader has recorded it.
    fileprivate var shownRole: Partnership.Role {
        isStandby ? role == .replaced ? .replaced : .standby : role == .independent ? .independent : .primary
    }
}

extension World {
    fileprivate func problem(with other: OtherSite) -> String? {
        if isReplaced { return PartnerRules.replacedText }
        guard let site = other.site else { return "it is unreachable" + (other.trouble.map { " (\($0))" } ?? "") }
        if partner.role == .independent || site.role == .independent {
            let (copy, option) = site.role == .independent ? ("it", " --cluster THAT_SITE") : ("this site", "")
            return
                "\(copy) is an independent copy: `matriarch demote-cluster\(option)` makes it the standby site again, "
                + "and removes its writes"
        }
        if site.role == .replaced {
            return "run `matriarch demote-cluster --cluster THAT_SITE` to make it the standby site"
        }
        switch (isStandbyCluster, site.isStandby) {
        case (true, true):
            return "neither site accepts writes: promote one of them, this one with `matriarch promote-cluster`"
        case (false, false): return "both sites are primary sites (split brain): demote one of them"
        case (true, false), (false, true): break
        }
        guard let leader = other.leader else { return "it has no leader that responds" }
        let isStreaming = isStandbyCluster ? sample?.receiver?.status == "streaming" : leader.member.isStreaming
        if !isStreaming, isStandbyCluster ? settings.standbyCluster?.servers.isEmpty == false : site.isMeantToStream {
            let trouble = isStandbyCluster ? upstreamTrouble : leader.site.trouble
            return "the standby site is not streaming" + (trouble.map { " (\($0))" } ?? "")
        }
        return isPartner(of: site) ? nil : "it does not have this site as its partner: set partner.urls there"
    }

    /// Why this standby leader cannot connect to the remote cluster.
    var upstreamTrouble: String? {
        term == nil ? nil : remoteTarget.flatMap { server.receiving.check.answer(of: $0)?.trouble }
    }
}
