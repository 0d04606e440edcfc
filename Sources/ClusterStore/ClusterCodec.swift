package import ClusterModel
package import PluginInterfaces

/// Translates between a store's entries and the model of a cluster. Pure.
///
/// Other programs write into the same store. Values that cannot be read are left out and named in the view's
/// `problems`.
package enum ClusterCodec {
    /// Makes a view from a snapshot. `era` is the highest era known so far; a higher one in the snapshot counts
    /// instead.
    package static func view(of snapshot: StoreSnapshot, era: UInt32 = 0) -> ClusterView {
        let stored = storedEra(in: snapshot)
        let revision = revision(snapshot.revision, era: max(era, stored ?? 0))
        var view = ClusterView(revision: revision, requestedAt: snapshot.requestedAt)
        view.era = stored
        view.eraVersion = snapshot[ClusterKey.era]?.version
        if let entry = snapshot[ClusterKey.era], stored == nil {
            let text = JSONValue.string(String(decoding: entry.value.prefix(80), as: UTF8.self)).excerpt
            view.problems.append("era: \(text) is not a possible era; the next leader replaces it")
        }
        func noteProblem<Value>(_ read: (Value, String?)) -> Value {
            let (value, problem) = read
            if let problem { view.problems.append(problem) }
            return value
        }
        var legacyStatus: ClusterStatus?
        for entry in snapshot.entries {
            let value = entry.value
            switch entry.key {
            case ClusterKey.initialize:
                readInitialize(entry, into: &view)
            case ClusterKey.leader:
                let name = String(decoding: value, as: UTF8.self)
                // Even with an unusable name the leader key is a lock: no other member can create it.
                if name.isEmpty { view.problems.append("leader: empty") }
                view.leader = ClusterView.Leader(
                    name: name, session: entry.owner, version: entry.version,
                    // The era that the store itself reports: it changes together with a key.
                    fence: Fence(era: stored ?? 0, number: entry.created))
            case ClusterKey.configuration:
                view.configurationVersion = entry.version
                do {
                    view.configuration = try JSONValue.parse(value).object
                    if view.configuration == nil { view.problems.append("config: not a JSON object") }
                } catch {
                    view.problems.append("config: not JSON: \(error)")
                }
            case ClusterKey.failover:
                view.failover = noteProblem(FailoverRequest.read(value))
                view.failoverVersion = entry.version
            case ClusterKey.status:
                view.status = noteProblem(ClusterStatus.read(value))
                view.statusVersion = entry.version
            case ClusterKey.legacyStatus:
                legacyStatus = readLegacyStatus(value, problems: &view.problems)
            case ClusterKey.sync:
                view.sync = noteProblem(SyncState.read(value))
                view.syncVersion = entry.version
            case ClusterKey.history:
                view.history = noteProblem(TimelineHistory.read(value))
                view.historyVersion = entry.version
            case ClusterKey.promotions:
                view.promotions = noteProblem(PromotionRecords.read(value))
                view.promotionsVersion = entry.version
            case ClusterKey.migration:
                view.migration = noteProblem(MigrationMark.read(value))
                view.migrationVersion = entry.version
            case ClusterKey.rollingRestart:
                view.rollingRestart = noteProblem(RollingRestartRecord.read(value))
                view.rollingRestartVersion = entry.version
            case ClusterKey.failsafe:
                view.failsafeVersion = entry.version
                view.failsafeList = readFailsafe(value, problems: &view.problems).map(FailsafeList.init(stored:))
            case ClusterKey.era: break
            case let key where entry.owner == nil && !key.contains("/"): view.otherKeys[key] = value
            default:
                guard let name = ClusterKey.memberName(of: entry.key) else { continue }
                let (member, problems) = Member.read(name: name, value: value, session: entry.owner)
                view.members.append(member)
                view.memberVersions[name] = entry.version
                view.problems += problems
            }
        }
        // Only without `status`: a key that an old member left behind may be years old.
        if view.statusVersion == nil { view.status = legacyStatus }
        // The store may return keys in any order, but decisions must not depend on it.
        view.members.sort { $0.name < $1.name }
        view.problems.sort()
        return view
    }

    /// The value of the key `era`; nil if it is absent or not a possible era.
    package static func storedEra(in snapshot: StoreSnapshot) -> UInt32? {
        snapshot[ClusterKey.era].flatMap { Fence.era(String(decoding: $0.value, as: UTF8.self)) }
    }

    /// A revision with the higher of two eras.
    static func revision(_ revision: StoreRevision, era: UInt32) -> StoreRevision {
        StoreRevision(era: min(max(era, revision.era), Fence.lastEra), number: revision.number)
    }

    private static func readInitialize(_ entry: StoreEntry, into view: inout ClusterView) {
        let isDigits = entry.value.allSatisfy { (48...57).contains($0) }
        if entry.value.isEmpty {
            view.initialize = .inProgress(entry.version)
        } else if isDigits, entry.value.count >= 10 {
            view.initialize = .identifier(String(decoding: entry.value, as: UTF8.self), entry.version)
        } else {
            view.initialize = .invalid(entry.version)
            view.problems.append("initialize: not a system identifier")
        }
    }

    private static func readLegacyStatus(_ value: [UInt8], problems: inout [String]) -> ClusterStatus? {
        guard let position = LSN(stored: .string(String(decoding: value, as: UTF8.self))) else {
            problems.append("optime/leader: not a position")
            return nil
        }
        return ClusterStatus(optime: position)
    }

    private static func readFailsafe(_ value: [UInt8], problems: inout [String]) -> [String: String]? {
        guard let object = (try? JSONValue.parse(value))?.object else {
            problems.append("failsafe: not a JSON object")
            return nil
        }
        var urls: [String: String] = [:]
        for (name, value) in object.members {
            if let url = value.string {
                urls[name] = url
            } else {
                problems.append("failsafe: \(name): not a URL")
            }
        }
        return urls
    }
}
