import ClusterModel
import Glibc
import PluginInterfaces

/// Examines a data directory and moves it aside. Never deletes data.
package struct DataDirectory: Hashable, Sendable {
    package enum State: Hashable, Sendable {
        case absent
        /// Empty except for dot files and `lost+found`.
        case empty
        /// The data of a cluster with this major version.
        case initialized(majorVersion: Int)
        /// Something else, with a description. Never touched.
        case foreign(String)
    }

    package var path: String

    package init(_ path: String) {
        self.path = path.count > 1 && path.hasSuffix("/") ? String(path.dropLast()) : path
    }

    /// Tells this data from other data that was put in the same place. pg_rewind does not change it.
    package var identity: String {
        ["", "/base", "/global", "/PG_VERSION"].map { place in
            Files.facts(path + place).map { "\($0.device)/\($0.inode)" } ?? "-"
        }.joined(separator: " ")
    }

    /// Tells one copy from another, in whatever directory it lies.
    package var baseIdentity: String? { Files.facts(path + "/base").map { "\($0.device)/\($0.inode)" } }

    /// The content of the directory.
    ///
    /// - Parameter ignoringControlFile: pg_upgrade may have renamed it.
    package func state(ignoringControlFile: Bool = false) throws(PostgresError) -> State {
        guard let facts = Files.facts(path) else { return .absent }
        guard facts.isDirectory else { return .foreign("it is not a directory") }
        guard let names = try Files.list(path) else { return .absent }
        let counted = names.filter(Self.isContent)
        let hasControl = ignoringControlFile || Files.exists(path + "/global/pg_control")
        if counted.isEmpty { return .empty }
        guard let text = try Files.readText(path + "/PG_VERSION") else {
            return .foreign("it has \(counted.count) entries, among them \(counted[0]), but no PG_VERSION")
        }
        guard let version = Int(text.trimmed), version >= 10 else {
            return .foreign("PG_VERSION says '\(text.trimmed)'")
        }
        guard hasControl else {
            return .foreign("it has PG_VERSION but no global/pg_control, so it is an incomplete copy")
        }
        return .initialized(majorVersion: version)
    }

    /// Sets the directory's mode to 0700 unless it is 0700 or 0750, the two that PostgreSQL accepts.
    package func repairMode() throws(PostgresError) {
        guard let facts = Files.facts(path), facts.mode != 0o700, facts.mode != 0o750 else { return }
        guard chmod(path, 0o700) == 0 else { throw Files.failure("set the mode of", path) }
    }

    /// The directory itself, if the path is a link to it. A copy has to be on the same disk.
    package var resolved: DataDirectory { DataDirectory(Files.resolved(path)) }

    /// Where a new clone is created: next to the data, on the same file system. Inside if the directory cannot be renamed:
    /// it is a mount point, or the directory above belongs to someone else.
    package var clonePath: String { path + (canBeRenamed ? ".clone" : "/.clone") }

    var canBeRenamed: Bool { !Files.isMountPoint(path) && Files.isWritable(Files.parent(path)) }

    /// The new name of an old directory that is moved aside.
    package func asidePath(_ label: String, seconds: Int64) -> String { "\(path).\(label)-\(seconds)" }

    /// Moves the whole directory aside to `<path>.<label>-<seconds>`. Blocks on the disk: do not call it on the
    /// cooperative pool.
    ///
    /// A mount point cannot be renamed, so its content is moved into a new subdirectory whose name starts with a dot.
    /// If `pg_wal` or tablespaces are links, their targets are moved too, so that a new cluster can use the old
    /// paths.
    @discardableResult
    package func moveAside(_ label: String) throws(PostgresError) -> OldData {
        try moveAside(to: freeAsidePath(label))
    }

    /// A path for `moveAside(to:)`.
    package func freeAsidePath(_ label: String) -> String {
        let seconds = SystemClock.wallTime().seconds
        var target = asidePath(label, seconds: seconds)
        var attempt = 0
        while self.aside(target) != nil {
            attempt += 1
            target = asidePath(label, seconds: seconds) + ".\(attempt)"
        }
        return target
    }

    /// Where data lies that was to be moved to a path of `freeAsidePath`: there, or inside the directory if that is a mount
    /// point. Nil if it lies at neither place.
    package func aside(_ planned: String) -> String? {
        [planned, path + "/" + planned.dropFirst(path.count)].first(where: Files.exists)
    }

    /// Does the same with a path that `freeAsidePath` has given, so that the caller can note it first.
    package func moveAside(to planned: String) throws(PostgresError) -> OldData {
        let ending = String(planned.dropFirst(path.count))
        let links = try outsideLinks()
        let target = try Self.moveAside(path, ending: ending)
        var old = OldData(path: target)
        for link in links {
            // Update the links in the moved directory to the new names of their targets.
            let place = Files.resolved(link.target)
            guard Files.exists(place), !Files.exists(place + ending) else { continue }
            let moved = try Self.moveAside(place, ending: ending)
            old.outside.append(moved)
            try Files.link(target + "/" + link.relative, to: moved)
        }
        return old
    }

    /// Moves what an unfinished copy has left in a directory to places where it can be removed. Returns these, also those of
    /// an earlier call.
    package static func discard(_ path: String) throws(PostgresError) -> [String] {
        var ending = ".clone.old"
        var places: [String] = []
        while let old = [path + ending, path + "/" + ending].first(where: Files.exists) {
            places.append(old)
            ending += ".1"
        }
        if !Files.exists(path) { return places }
        if !path.hasSuffix(".clone"), try content(of: path).isEmpty { return places }
        return places + [try moveAside(path, ending: ending)]
    }

    /// Renames a directory, or moves its content into a new subdirectory if it cannot be renamed. Returns the new path.
    private static func moveAside(_ path: String, ending: String) throws(PostgresError) -> String {
        try Postmaster.requireNone(on: path)
        let target = path + ending
        if rename(path, target) == 0 {
            try Files.syncDirectory(Files.parent(path))
            return target
        }
        let code = errno
        guard code == EBUSY || code == EXDEV || code == EACCES || code == EPERM else {
            throw PostgresError(.file, "cannot rename \(path) to \(target): \(String(cString: strerror(code)))")
        }
        let inside = path + "/" + ending
        try Files.makeDirectory(inside, mode: 0o700)
        for name in try content(of: path) { try Files.move(path + "/" + name, to: inside + "/" + name) }
        DiskProbe.removeFile(in: path)
        return inside
    }

    /// The names in a directory, without those that a mount point may have: `lost+found`, what begins with a dot, as
    /// old data there does, and the file of the test write.
    package static func content(of path: String) throws(PostgresError) -> [String] {
        (try Files.list(path) ?? []).filter(isContent)
    }

    static func isContent(_ name: String) -> Bool {
        !name.hasPrefix(".") && name != "lost+found" && name != DiskProbe.name
    }

    /// Renames a directory, or moves its content if the new place is there already and cannot be removed. An interrupted
    /// move can be repeated.
    static func move(_ directory: String, into place: String) throws(PostgresError) {
        for path in [directory, place] { try Postmaster.requireNone(on: path) }
        let isInside = directory.hasPrefix(place + "/")
        if !isInside {
            if !Files.exists(place) || rmdir(place) == 0 { return try Files.move(directory, to: place) }
            if let name = try content(of: place).first {
                throw PostgresError(.refused, "\(place)/\(name) is in the way of \(directory): move it away")
            }
        }
        let data = Set(try content(of: directory))
        for name in try Files.list(directory) ?? [] {
            if isInside, Files.exists(place + "/" + name) {
                // A base backup includes such entries of its source's mount point, for example `.restore`. This one keeps its own.
                if !data.contains(name) {
                    try Files.removeTree(directory + "/" + name)
                    continue
                }
                throw PostgresError(.refused, "\(place)/\(name) is in the way of \(directory)/\(name): move it away")
            }
            try Files.move(directory + "/" + name, to: place + "/" + name)
        }
        rmdir(directory)
    }

    /// Moves data back that `moveAside` has moved away, with its external directories. Blocks on the disk.
    ///
    /// Its old places must be free. If this was interrupted, or moving the data away was, it can be repeated.
    package func putBack(_ old: String) throws(PostgresError) {
        let ending = String(old.dropFirst(path.count).drop { $0 == "/" })
        for link in try DataDirectory(old).links() {
            let isMoved = link.target.hasSuffix(ending)
            let before = isMoved ? DataDirectory(String(link.target.dropLast(ending.count))).path : link.target
            // The directory may have been moved, and the link not yet changed.
            let place = Files.resolved(before)
            for moved in [place + ending, place + "/" + ending] where Files.exists(moved) {
                try Self.move(moved, into: place)
            }
            if isMoved { try Files.link(old + "/" + link.relative, to: before) }
        }
        try Self.move(old, into: path)
    }

    /// The places of WAL and tablespaces from which `moveAside` has moved them, with the old data's path as it gave it.
    package func formerPlaces(of old: String) throws(PostgresError) -> [String] {
        let ending = String(old.dropFirst(path.count).drop { $0 == "/" })
        return try DataDirectory(old).outsideLinks().filter { $0.target.hasSuffix(ending) }.map { link in
            DataDirectory(String(link.target.dropLast(ending.count))).path
        }
    }

    /// Moves aside external WAL and tablespace directories whose data directory is gone, because a new copy needs
    /// their paths. Leaves other directories alone.
    package static func moveAside(leftIn places: [String], _ label: String) throws(PostgresError) -> [OldData] {
        var moved: [OldData] = []
        for place in places { if let old = try moveAside(leftIn: place, label) { moved.append(old) } }
        return moved
    }

    static func moveAside(leftIn place: String, _ label: String) throws(PostgresError) -> OldData? {
        guard Files.facts(place)?.isDirectory == true else { return nil }
        let names = try content(of: place)
        // It outlives a dropped tablespace, and initdb and pg_basebackup need an empty directory.
        if names.isEmpty { DiskProbe.removeFile(in: place) }
        let isTablespace = !names.isEmpty && names.allSatisfy { $0.hasPrefix("PG_") }
        let isWAL = names.contains { $0 == "archive_status" || $0.utf8.count == 24 && $0.allSatisfy(\.isHexDigit) }
        guard isTablespace || isWAL else { return nil }
        var ending = ".\(label)-\(SystemClock.wallTime().seconds)"
        while Files.exists(place + ending) || Files.exists(place + "/" + ending) { ending += ".1" }
        return OldData(path: try moveAside(place, ending: ending))
    }

    /// A finished directory of a clone that lies outside of its data directory.
    package struct OutsideDirectory: Hashable, Sendable {
        /// Where it was built.
        package var draft: String
        /// Where it belongs. This may be a link.
        package var place: String
        /// The directory itself. While the old one is moved aside, a link to it leads nowhere.
        package var directory: String

        package init(place: String) {
            self.place = place
            directory = Files.resolved(place)
            draft = DataDirectory(directory).clonePath
        }
    }

    /// Puts a finished clone in place of the data directory, after moving an existing one aside. Blocks on the disk:
    /// do not call it on the cooperative pool.
    ///
    /// - Parameters:
    ///   - outside: its WAL and tablespaces, if they too were built in other places.
    ///   - willMoveAside: called before existing data is moved aside, with the path as `freeAsidePath` gives it.
    ///   - willMove: called when the old data is out of the way, with its new place. If the data directory is a mount point,
    ///     it is incomplete from then on until the call returns.
    @discardableResult
    package func swapIn(
        clone: String, outside: [OutsideDirectory] = [], label: String,
        willMoveAside: (String) throws(PostgresError) -> Void = { _ in },
        willMove: (OldData?) throws(PostgresError) -> Void = { _ in }
    ) throws(PostgresError) -> OldData? {
        guard case .initialized = try DataDirectory(clone).state() else {
            throw PostgresError(.refused, "\(clone) is not a complete data directory, so it is not used")
        }
        try DataDirectory(clone).repairMode()
        var aside: OldData?
        switch try state() {
        case .absent, .empty: break
        default:
            let planned = freeAsidePath(label)
            try willMoveAside(planned)
            aside = try moveAside(to: planned)
        }
        do throws(PostgresError) {
            try willMove(aside)
            for link in try DataDirectory(clone).outsideLinks() {
                guard let built = outside.first(where: { $0.draft == link.target }) else { continue }
                try Self.move(built.draft, into: built.directory)
                try Files.link(clone + "/" + link.relative, to: built.place)
            }
            try Self.move(clone, into: path)
        } catch {
            // Something is in the way. The old data is still good.
            if let aside { try? putBack(aside.path) }
            throw error
        }
        return aside
    }

    /// A link to a directory outside of the data directory.
    package struct OutsideLink: Hashable, Sendable {
        /// `pg_wal` or `pg_tblspc/<number>`.
        package var relative: String
        package var target: String
    }

    /// Links to directories outside: `pg_wal` and tablespaces.
    ///
    /// If there are any, a clone cannot be created next to the old data, because its tablespaces would need the same
    /// paths. Move the old data aside first.
    package func outsideLinks() throws(PostgresError) -> [OutsideLink] {
        try links().filter { Files.facts($0.target)?.isDirectory == true }
    }

    /// The paths in the data directory that may be links to WAL or a tablespace, without what an interrupted change of a link
    /// has left.
    func linkNames() throws(PostgresError) -> [String] {
        let tablespaces = (try Files.list(path + "/pg_tblspc") ?? []).filter { !$0.hasSuffix(".new") }
        return ["pg_wal"] + tablespaces.map { "pg_tblspc/" + $0 }
    }

    /// The links to directories outside, also those that lead nowhere.
    func links() throws(PostgresError) -> [OutsideLink] {
        var found: [OutsideLink] = []
        for place in try linkNames() {
            guard let written = Files.linkTarget(path + "/" + place) else { continue }
            // A link that was made manually may be relative, or end with a slash.
            let target = written.hasPrefix("/") ? DataDirectory(written).path : Files.resolved(path + "/" + place)
            if [path, resolved.path].contains(where: { target.hasPrefix($0 + "/") }) { continue }
            found.append(OutsideLink(relative: place, target: target))
        }
        return found
    }

    /// Why a server of the given version cannot run on this directory; nil if it can.
    package func obstacle(toServerOf majorVersion: Int) throws(PostgresError) -> String? {
        switch try state() {
        case .initialized(let version) where version == majorVersion: nil
        case .initialized(let version):
            "\(path) was created by PostgreSQL \(version), but the installed version is \(majorVersion)"
        case .absent: "\(path) does not exist"
        case .empty: "\(path) is empty"
        case .foreign(let why): "\(path) is not a data directory: \(why)"
        }
    }

    /// The major version in a version text: `postgres (PostgreSQL) 15.20 (Debian ...)`.
    package static func majorVersion(fromVersionText text: String) -> Int? {
        for word in text.split(whereSeparator: { $0 == " " || $0 == "\n" }) {
            let digits = word.prefix { $0.isASCII && $0.isNumber }
            if !digits.isEmpty, let version = Int(digits), version >= 9, version < 100 { return version }
        }
        return nil
    }
}
