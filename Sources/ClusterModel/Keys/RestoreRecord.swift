/// An in-place restore, or the undo of one: the cluster's data is replaced with a directory that was recovered on one member.
///
/// The record is stored in the key `promotions`, under the number of the timeline that is reserved for the recovered data.
public struct RestoreRecord: Hashable, Sendable {
    /// The states, in the order in which a restore can pass through them.
    public enum State: String, Hashable, Sendable, CaseIterable, Comparable {
        /// The timeline is reserved. The cluster runs as usual.
        case reserved
        /// The member becomes the leader, and stops PostgreSQL for the cut-over.
        case requested
        /// The cut-over has failed before its commit point, and can be requested again.
        case abandoned
        case cancelled
        /// The restored history is the cluster's. The member installs the recovered data.
        case committed
        /// A primary has run on the restored history.
        case done
        /// An operator has ordered a failover to a member with the former history.
        case revoked

        public static func < (left: State, right: State) -> Bool {
            allCases.prefix { $0 != right }.contains(left)
        }
    }

    public var id: String
    /// The member that has the recovered data.
    public var member: String
    public var timeline: Timeline
    public var state: State
    /// What the cluster is restored to, in words.
    public var target: String?
    /// Why the cut-over was abandoned.
    public var reason: String?

    /// The maximum length of ``target`` and ``reason``.
    public static let longestText = 400

    public init(id: String, member: String, timeline: Timeline, state: State, target: String? = nil) {
        self.id = id
        self.member = member
        self.timeline = timeline
        self.state = state
        self.target = target
    }

    /// Whether an ID has 1 to 64 characters that are safe in file names and URLs.
    public static func isValid(id: String) -> Bool {
        (1...64).contains(id.utf8.count) && id.first != "."
            && id.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0)) }
    }

    /// Whether the cut-over can still be requested or cancelled.
    public var isOpen: Bool { state <= .abandoned }

    /// Whether the cut-over has passed its commit point, and was not revoked.
    public var isCommitted: Bool { state == .committed || state == .done }

    /// What an operator should know about a restore that has not ended; nil if it has.
    public var remark: String? {
        let restore = "In-place restore on \(member)\(target.map { " to \($0)" } ?? "")".printable
        return switch state {
        case .reserved: "\(restore): timeline \(timeline) is reserved, and the cut-over has not been requested yet"
        case .requested: "\(restore): the cut-over is in progress"
        case .abandoned:
            "\(restore): the cut-over was abandoned (\(reason?.printable ?? "no reason is known")), and the data is unchanged. "
                + "Run the command again, or run `matriarch restore cancel`"
        case .committed:
            "\(restore): the cut-over is committed. Only that member can be the leader until it has started on timeline \(timeline)"
        case .cancelled, .done, .revoked: nil
        }
    }

    public var json: JSONValue {
        var object: JSONObject = [
            "id": .string(id), "member": .string(member), "timeline": .integer(Int64(timeline.number)),
            "state": .string(state.rawValue),
        ]
        object["target"] = target.map(JSONValue.string)
        object["reason"] = reason.map(JSONValue.string)
        return .object(object)
    }

    public init?(json: JSONValue?) {
        guard let id = json?["id"]?.string, Self.isValid(id: id), let member = json?["member"]?.string,
            let timeline = Timeline(stored: json?["timeline"]),
            let state = json?["state"]?.string.flatMap(State.init(rawValue:))
        else { return nil }
        func text(_ key: String) -> String? { json?[key]?.string.map { String($0.prefix(Self.longestText)) } }
        self.init(id: id, member: member, timeline: timeline, state: state, target: text("target"))
        reason = text("reason")
    }
}

/// What is known of a directory that is ready to replace the cluster's data: it was recovered, promoted to the reserved timeline
/// without any client, and shut down cleanly.
public struct RestoreSeal: Hashable, Sendable {
    /// The restore for which it was sealed.
    public var id: String
    public var systemIdentifier: String
    /// The history file of its timeline.
    public var ancestry: TimelineAncestry

    public init(id: String, systemIdentifier: String, ancestry: TimelineAncestry) {
        self.id = id
        self.systemIdentifier = systemIdentifier
        self.ancestry = ancestry
    }
}

extension PromotionRecords {
    /// The newest restore.
    public var restore: RestoreRecord? { restores.values.max { $0.timeline < $1.timeline } }

    /// The newest restore from which the cluster's data descends.
    public var restoreInForce: RestoreRecord? {
        restores.values.filter { $0.isCommitted && records[$0.timeline]?.isMade == true }
            .max { $0.timeline < $1.timeline }
    }

    /// The same records with a new or changed restore.
    public func with(_ restore: RestoreRecord) -> PromotionRecords {
        var changed = self
        changed.restores[restore.timeline] = restore
        return changed
    }

    /// The same records without the restores after a timeline, and without the promotions of the restored history.
    package func revokingRestores(after own: Timeline) -> PromotionRecords {
        var changed = self
        for restore in restores.values where restore.isCommitted && restore.timeline > own {
            changed.restores[restore.timeline]?.state = .revoked
            for timeline in records.keys where timeline >= restore.timeline {
                changed.records[timeline]?.isMade = false
            }
        }
        return changed
    }
}

extension ClusterView {
    /// The highest timeline that a promotion has used, or may have.
    public var highestTimeline: Timeline {
        let numbers = self.promotions.records.keys + self.members.compactMap(\.timeline)
        return max(numbers.max() ?? Timeline(1), currentTimeline ?? Timeline(1))
    }

    /// Whether a promotion has overtaken the timeline of a restore that is not committed. PostgreSQL and the elections take the
    /// highest number for the newest history, so the data must be sealed again with another one.
    public func isStale(_ restore: RestoreRecord) -> Bool {
        restore.isOpen && highestTimeline >= restore.timeline
    }
}
