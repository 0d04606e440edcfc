/// What a leader tells the other members about its handover, so that the candidate can prepare and need not read the store.
public struct HandoverNotice: Hashable, Sendable {
    /// What the release of the leader key has left in the store. The candidate's transaction compares it.
    public struct Release: Hashable, Sendable {
        public var statusVersion: EntryVersion
        public var sync: SyncState
        public var syncVersion: EntryVersion?

        public init(statusVersion: EntryVersion, sync: SyncState, syncVersion: EntryVersion?) {
            self.statusVersion = statusVersion
            self.sync = sync
            self.syncVersion = syncVersion
        }
    }

    /// The term that ends.
    public var term: Fence
    public var candidate: String
    /// Where the shutdown checkpoint begins, once PostgreSQL has written it.
    public var final: LSN?
    /// Set once the leader key is free.
    public var release: Release?

    public init(term: Fence, candidate: String, final: LSN? = nil, release: Release? = nil) {
        self.term = term
        self.candidate = candidate
        self.final = final
        self.release = release
    }

    public var json: JSONValue {
        var object: JSONObject = ["term": .string(term.description), "candidate": .string(candidate)]
        if let final { object["final"] = .string(final.description) }
        if let release {
            object["status_version"] = .string(release.statusVersion.description)
            object["sync"] = release.sync.storedValue()
            if let version = release.syncVersion { object["sync_version"] = .string(version.description) }
        }
        return .object(object)
    }

    /// nil if the term or the candidate is missing.
    public init?(json: JSONValue?) {
        guard let json, let term = json["term"]?.string.flatMap({ Fence($0) }),
            let candidate = json["candidate"]?.string
        else { return nil }
        self.init(term: term, candidate: candidate, final: json["final"]?.string.flatMap { LSN(text: $0) })
        guard let status = json["status_version"]?.string.flatMap({ EntryVersion($0) }), let sync = json["sync"]
        else { return }
        release = Release(
            statusVersion: status, sync: SyncState.read(Array(sync.serialized().utf8)).state,
            syncVersion: json["sync_version"]?.string.flatMap { EntryVersion($0) })
    }
}

/// The candidate's answer to a ``HandoverNotice``.
public struct CandidateReport: Hashable, Sendable {
    /// The term that is handed over.
    public var term: Fence
    /// What the candidate still waits for; nil: it is ready.
    public var waitsFor: String?
    /// Whether it has the shutdown checkpoint.
    public var hasAllWAL: Bool

    public init(term: Fence, waitsFor: String? = nil, hasAllWAL: Bool = false) {
        self.term = term
        self.waitsFor = waitsFor
        self.hasAllWAL = hasAllWAL
    }

    public var json: JSONValue {
        var object: JSONObject = ["term": .string(term.description)]
        if let waitsFor { object["waits_for"] = .string(waitsFor) }
        if hasAllWAL { object["has_all_wal"] = true }
        return .object(object)
    }

    /// nil if the term is missing.
    public init?(json: JSONValue?) {
        guard let json, let term = json["term"]?.string.flatMap({ Fence($0) }) else { return nil }
        self.init(
            term: term, waitsFor: json["waits_for"]?.string.map { String($0.prefix(200)) },
            hasAllWAL: json["has_all_wal"]?.bool ?? false)
    }
}
