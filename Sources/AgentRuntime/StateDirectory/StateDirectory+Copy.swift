import ClusterModel
import PostgresControl

/// A copy that has begun: what it leaves if the agent is killed.
struct UnfinishedCopy: Hashable, Sendable {
    /// Directories that only the copy uses.
    var drafts: [String] = []
    /// Directories of WAL and tablespaces that were free, and now belong to the copy.
    var filled: [String] = []
    /// Whether the copy is written or moved into the data directory, whose content is then incomplete.
    var isInPlace = false
    /// Identifies a finished copy that is being moved; nil while the copy is written.
    var base: String?
    /// Old data that was moved aside for it, or is about to be, and comes back if it fails. As `freeAsidePath` gave it.
    var aside: String?
    /// Whether the old data is on its way aside or back, so that the data directory can have a part of it, and nothing else.
    var isMovingOldData = false
    /// Whether a method is changing the old data in its place.
    var isChangingOldData = false
    /// Identifies old data that such a method has left unfinished. Only such a method can still use it.
    var changed: String?
    /// What it has left, and can be removed.
    var leftovers: [String] = []

    init() {}

    init?(_ bytes: [UInt8]) {
        // Release 0.1 wrote an empty file for a copy in the data directory.
        isInPlace = true
        guard !bytes.isEmpty else { return }
        guard let value = try? JSONValue.parse(bytes), value.object != nil else { return nil }
        func places(_ key: String) -> [String] {
            (value[key]?.array ?? []).compactMap(\.string).filter { $0.hasPrefix("/") }
        }
        drafts = places("drafts").filter { $0.hasSuffix(".clone") }
        filled = places("filled")
        isInPlace = value["in_place"]?.bool ?? false
        base = value["base"]?.string
        changed = value["changed"]?.string
        leftovers = places("leftovers").filter { $0.contains(".clone.old") || $0.contains(".failed-") }
        isMovingOldData = value["moving_old_data"]?.bool ?? false
        isChangingOldData = value["changing_old_data"]?.bool ?? false
        aside = value["aside"]?.string.flatMap { $0.contains(".diverged-") ? $0 : nil }
    }

    var bytes: [UInt8] {
        var object: JSONObject = [
            "drafts": .array(drafts.map(JSONValue.string)), "filled": .array(filled.map(JSONValue.string)),
            "in_place": .bool(isInPlace), "moving_old_data": .bool(isMovingOldData),
            "changing_old_data": .bool(isChangingOldData),
            "leftovers": .array(leftovers.map(JSONValue.string)),
        ]
        if let base { object["base"] = .string(base) }
        if let changed { object["changed"] = .string(changed) }
        if let aside { object["aside"] = .string(aside) }
        return Array(JSONValue.object(object).serialized().utf8)
    }
}

extension StateDirectory {
    private static let copyingMark = "copying"

    func save(_ copy: UnfinishedCopy) throws(PostgresError) {
        try replace(Self.copyingMark, copy.bytes)
    }

    /// Whether a copy has begun that did not end, or has left something.
    var hasCopy: Bool { read(Self.copyingMark) != nil }

    /// The copy is complete.
    func forgetCopy() {
        remove(Self.copyingMark)
    }

    /// The old data will not come back, because it is removed.
    func forgetOldData() throws(PostgresError) {
        guard var copy = read(Self.copyingMark).flatMap(UnfinishedCopy.init) else { return }
        copy.aside = nil
        try save(copy)
    }

    /// What the copy has left is removed.
    func forgetLeftovers() throws(PostgresError) {
        var copy = UnfinishedCopy()
        copy.changed = changedData
        if copy.changed == nil { forgetCopy() } else { try save(copy) }
    }

    /// See ``UnfinishedCopy/changed``.
    var changedData: String? { read(Self.copyingMark).flatMap(UnfinishedCopy.init)?.changed }

    /// Whether the data directory has only a part of a copy or of the old data, or old data that was changed by a copy.
    func hasUnfinishedCopy(in directory: DataDirectory) -> Bool {
        guard let copy = read(Self.copyingMark).flatMap(UnfinishedCopy.init) else { return false }
        let directory = directory.resolved
        if let changed = copy.changed, changed == directory.baseIdentity { return true }
        if copy.isMovingOldData, copy.aside.flatMap(directory.aside) != nil { return true }
        // Someone may have put other data there since, and started it.
        if Files.exists(directory.path + "/postmaster.pid") { return false }
        return copy.isChangingOldData || isInside(copy, directory)
    }

    /// Whether the content of the data directory is a part of the copy.
    private func isInside(_ copy: UnfinishedCopy, _ directory: DataDirectory) -> Bool {
        guard copy.isInPlace, !copy.isMovingOldData else { return false }
        guard let base = copy.base, let found = directory.baseIdentity else { return true }
        return base == found
    }

    /// Moves what the copy has written to places where it can be removed, and returns them. Writes no record, so that it works
    /// on a disk that the copy has filled, and can be repeated.
    ///
    /// - Parameter isOurs: whether the copy failed while this agent was running. Then all files in the data directory are its own.
    func discardCopy(in directory: DataDirectory, isOurs: Bool) throws(PostgresError) -> [String] {
        guard let copy = read(Self.copyingMark).flatMap(UnfinishedCopy.init) else { return [] }
        var left = copy.leftovers
        func discard(_ places: [String]) throws(PostgresError) {
            for place in places {
                for old in try DataDirectory.discard(place) where !left.contains(old) { left.append(old) }
            }
        }
        try discard(copy.drafts)
        let hasServer = !isOurs && Files.exists(directory.path + "/postmaster.pid")
        guard isInside(copy, directory), !hasServer else { return left }
        try discard(copy.filled)
        if copy.base != nil || isOurs {
            try discard([directory.path])
        } else if ![.absent, .empty].contains(try directory.state()) {
            // A script has written it, or someone else since: keep the last one.
            let old = try directory.moveAside("failed")
            left += oldData(.failed).flatMap(\.places)
            try save([old], .failed)
        }
        // A script writes WAL and tablespaces to the places of the old ones.
        if let aside = copy.aside.flatMap(directory.aside) { try discard(directory.formerPlaces(of: aside)) }
        return left
    }

    /// Undoes a copy that did not end: the old data is in its place again, if it was only moved aside. If this is interrupted,
    /// it can be repeated.
    ///
    /// - Returns: what can be removed. Call ``forgetLeftovers()`` when that is done.
    func undoCopy(in directory: DataDirectory, isOurs: Bool = false) throws(PostgresError) -> [String] {
        guard var copy = read(Self.copyingMark).flatMap(UnfinishedCopy.init) else { return [] }
        copy.leftovers = try discardCopy(in: directory, isOurs: isOurs)
        if copy.isChangingOldData { copy.changed = directory.baseIdentity }
        let isFree = try [.absent, .empty].contains(directory.state())
        if let planned = copy.aside, let aside = directory.aside(planned), copy.isMovingOldData || isFree {
            copy.isMovingOldData = true
            copy.drafts = []
            copy.filled = []
            copy.isInPlace = false
            copy.base = nil
            try save(copy)
            try directory.putBack(aside)
        }
        var left = UnfinishedCopy()
        left.leftovers = copy.leftovers
        left.changed = copy.changed
        if left == UnfinishedCopy() { forgetCopy() } else { try save(left) }
        return left.leftovers
    }
}
