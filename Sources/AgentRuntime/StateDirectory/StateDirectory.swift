import ClusterModel
import Glibc
import HighAvailability
import PluginInterfaces
import PostgresControl
import SystemServices

/// The agent's own directory next to the data directory, for what must survive a restart. Mode 0700, files 0600.
///
/// All calls block briefly.
package struct StateDirectory: Sendable {
    let path: String

    package init(path: String) {
        self.path = path
    }

    /// Creates the directory and locks it until the process ends.
    /// - Parameter objection: asked while the lock is held. If it returns a reason, the lock is released.
    /// - Throws: the reason why it cannot be used.
    package func open(unless objection: () -> String? = { nil }) throws(AgentError) -> StateLock {
        do throws(PostgresError) {
            try Files.makeParents(of: path)
        } catch {
            throw AgentError("cannot create the parent directory of state_dir \(path): \(error); \(Self.lastingPlace)")
        }
        if mkdir(path, 0o700) != 0 {
            guard errno == EEXIST else {
                let remedy = (errno == EROFS ? "" : "create it for this user with mode 0700, or ") + Self.lastingPlace
                throw AgentError("cannot create state_dir \(path): \(errnoText()); \(remedy)")
            }
            try makePrivate()
        }
        let descriptor = Glibc.open(path + "/agent.lock", O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw AgentError("cannot open \(path)/agent.lock: \(errnoText())") }
        guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
            close(descriptor)
            throw AgentError(
                "another agent is using state_dir \(path): stop it first, or give this member its own data_dir")
        }
        if let why = objection() {
            close(descriptor)
            throw AgentError(why)
        }
        ftruncate(descriptor, 0)
        let text = "\(getpid())\n"
        _ = text.withCString { Glibc.write(descriptor, $0, strlen($0)) }
        return StateLock(descriptor: descriptor)
    }

    private static let lastingPlace =
        "set state_dir to a lasting directory outside of data_dir; in a container, mount a second volume for it"

    /// A warning if the data is in no volume of a container, or if it outlasts a container or a boot and this directory does not.
    /// Blocks.
    ///
    /// - Parameter mounts: the text of `/proc/self/mounts`.
    func transience(beside data: String, mounts: String, isInContainer: Bool) -> String? {
        func isTransient(_ directory: String) -> Bool {
            let place = Files.resolved(directory) + "/"
            var nearest = (length: 0, type: "")
            for line in mounts.split(separator: "\n") {
                let fields = line.split(separator: " ").map(String.init)
                guard fields.count > 2 else { continue }
                let point = fields[1] == "/" ? "/" : fields[1].replacing(#"\040"#, with: " ") + "/"
                // Of two mounts at the same point, the later one is on top.
                if place.hasPrefix(point), point.count >= nearest.length { nearest = (point.count, fields[2]) }
            }
            return ["overlay", "tmpfs"].contains(nearest.type)
        }
        if isTransient(data) {
            let text =
                "data_dir \(data) is in no volume, so the data will be lost with this container: mount a volume at "
            return isInContainer ? text + Files.parent(data) : nil
        }
        guard isTransient(path) else { return nil }
        return
            "state_dir \(path) will not outlast this container or boot, although data_dir will. Unarchived WAL, saved "
            + "lost writes and the grants of failsafe mode would be lost with it: \(Self.lastingPlace)"
    }

    /// Makes the directory writable only for its owner. Rejects links that others may have put there.
    private func makePrivate() throws(AgentError) {
        guard let facts = Files.facts(path), facts.isDirectory else {
            throw AgentError("state_dir \(path) is not a directory: move it away")
        }
        guard facts.owner == geteuid() else {
            throw AgentError(
                "state_dir \(path) belongs to user \(facts.owner), but this process runs as user \(geteuid()): run the "
                    + "agent as its owner, or chown -R it")
        }
        if facts.mode & 0o022 == 0 { return }
        do throws(PostgresError) {
            for name in try Files.list(path) ?? [] {
                let entry = Files.facts(path + "/" + name, followingLinks: false)
                if let entry, entry.isLink || entry.owner != geteuid() {
                    throw PostgresError(
                        .refused,
                        "other users could write to state_dir \(path), and there is an unexpected \(name) in it: remove it and set the "
                            + "directory's mode to 0700")
                }
            }
        } catch {
            throw AgentError(error.description)
        }
        guard chmod(path, mode_t(facts.mode & 0o755)) == 0 else {
            throw AgentError("cannot set the mode of \(path): \(errnoText())")
        }
    }

    func read(_ name: String) -> [UInt8]? {
        SystemFiles.read(path + "/" + name, limit: 16 << 20)
    }

    /// Replaces a file atomically and durably. Does not follow links.
    func write(_ name: String, _ bytes: [UInt8]) throws(AgentError) {
        do throws(PostgresError) {
            try replace(name, bytes)
        } catch {
            throw AgentError(error.description)
        }
    }

    /// The same, with the error that jobs throw.
    func replace(_ name: String, _ bytes: [UInt8]) throws(PostgresError) {
        try Files.replace(path + "/" + name, with: bytes, mode: 0o600)
    }

    func remove(_ name: String) {
        unlink(path + "/" + name)
    }

    /// Renames a file over another one, if it exists.
    func move(_ name: String, _ other: String) {
        Glibc.rename(path + "/" + name, path + "/" + other)
    }

    // MARK: - Records

    /// - Parameter complain: called with a description of an invalid marker.
    func marker(complain: (String) -> Void = { _ in }) -> PromotionMarker? {
        // The timeline is 0 if no promotion was running.
        guard let bytes = read("promotion"), let value = try? JSONValue.parse(bytes), value["timeline"] != 0 else {
            return nil
        }
        guard let timeline = Timeline(stored: value["timeline"]),
            let fence = value["fence"]?.string.flatMap({ Fence($0) })
        else {
            complain("\(path)/promotion: \(value.excerpt) is ignored because its term or timeline is impossible")
            return nil
        }
        if fence == .none, let name = value["origin"]?.string, let origin = Self.originsWithoutTerm[name] {
            return PromotionMarker(timeline: timeline, origin: origin)
        }
        if value["own"]?.bool == true { return PromotionMarker(own: timeline, fence: fence) }
        return PromotionMarker(timeline: timeline, fence: fence)
    }

    /// The values of `origin`, which says what the number 0.0 stands for. Earlier releases neither write nor read it.
    private static let originsWithoutTerm: [String: TimelineOrigin] = ["hand": .byHand, "remote": .remote]

    func save(_ marker: PromotionMarker) throws(AgentError) {
        var fields: JSONObject = [
            "timeline": .integer(Int64(marker.timeline.number)), "fence": .string(marker.fence.description),
        ]
        if let name = Self.originsWithoutTerm.first(where: { $0.value == marker.origin })?.key {
            fields["origin"] = .string(name)
        }
        if marker.isOwn { fields["own"] = true }
        let value = JSONValue.object(fields)
        try write("promotion", Array(value.serialized().utf8))
    }

    /// The version of the key `initialize` that this member's unfinished bootstrap created.
    func bootstrapVersion() -> EntryVersion? {
        guard let bytes = read("initialize"), let value = try? JSONValue.parse(bytes),
            let created = value["created"]?.string.flatMap({ UInt64($0) }),
            let number = value["number"]?.string.flatMap({ UInt64($0) })
        else { return nil }
        return EntryVersion(created: created, number: number)
    }

    func save(bootstrap version: EntryVersion?) throws(AgentError) {
        guard let version else { return remove("initialize") }
        let value: JSONValue = .object([
            "created": .string(String(version.created)), "number": .string(String(version.number)),
        ])
        try write("initialize", Array(value.serialized().utf8))
    }

    /// Records with one entry in each line.
    enum List: String {
        /// The slot names of members that the previous instance knew.
        case memberSlots = "slots"
        /// This member's complete logical slots, after the term of the leader that they came from.
        case completeSlots = "complete_slots"
        /// The timeline that is not the remote cluster's with the same number.
        case twin
        /// Not empty while the data was replaced, and has not had everything yet that its leader had.
        case incomplete
        /// Not empty while the data has other WAL than the cluster on the same timeline.
        case forked
        /// The list of the `RestoreFilter`, which PostgreSQL reads.
        case hiddenWAL = "hidden_wal"
        /// How many bootstraps have failed in a row, and why the last one did.
        case failedBootstraps = "failed_bootstraps"
    }

    /// Empty if there is no readable record.
    func lines(of list: List) -> [String] {
        String(decoding: read(list.rawValue) ?? [], as: UTF8.self).split(separator: "\n").map(String.init)
    }

    func completeSlots() -> CompleteSlots {
        let lines = String(decoding: read(List.completeSlots.rawValue) ?? [], as: UTF8.self).split(
            separator: "\n", omittingEmptySubsequences: false)
        return CompleteSlots(
            lines.dropFirst().map(String.init).filter(ReplicationSlot.isValid),
            leader: lines.first.flatMap { Fence(String($0)) })
    }

    func save(_ lines: [String], as list: List) throws(AgentError) {
        if lines.isEmpty { return remove(list.rawValue) }
        try write(list.rawValue, Array(lines.map { $0 + "\n" }.joined().utf8))
    }

    /// A list that cannot be replaced is removed, because it may hide what the standby needs by now.
    func save(_ hidden: HiddenWAL, dataDirectory: String) throws(AgentError) {
        do throws(AgentError) {
            var hidden = hidden
            let size = (try? ControlFile.read(dataDirectory: dataDirectory))?.geometry.walSegmentSize
            if size == nil { hidden.ends = [:] }
            try save(RestoreFilter.lines(hidden, segmentSize: UInt64(size ?? 0), agent: getpid()), as: .hiddenWAL)
        } catch {
            remove(List.hiddenWAL.rawValue)
            throw error
        }
    }

    static let boot = firstLine("/proc/sys/kernel/random/boot_id")
    static let machine = firstLine("/etc/machine-id")

    private static func firstLine(_ path: String) -> String {
        let text = String(decoding: SystemFiles.read(path, limit: 127) ?? [], as: UTF8.self)
        return text.split(whereSeparator: \.isNewline).first.map(String.init) ?? ""
    }
}

/// The lock on a state directory, held until the process ends, because its descriptor is never closed.
package struct StateLock: Sendable {
    let descriptor: Int32
}

/// Why the agent cannot continue, as a message for the operator.
package struct AgentError: Error, Hashable, Sendable, CustomStringConvertible {
    package var description: String

    package init(_ description: String) {
        self.description = description
    }
}

func errnoText() -> String {
    String(cString: strerror(errno))
}
