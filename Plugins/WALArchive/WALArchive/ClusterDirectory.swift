import ClusterModel
import Glibc
import PluginInterfaces
import SystemServices

/// What the archive has of one cluster. Blocks.
///
/// ```
/// DIRECTORY/SCOPE/SYSTEM-IDENTIFIER/000000010000000A/   WAL
///                                   history/
///                                   backups/20260131T030000Z/data/          an ordinary data directory
///                                                            data.tar.zst   instead, if it is compressed; with .enc if encrypted
///                                                            tablespaces/1/
///                                                            backup.json    written last: without it, the backup is not complete
///                                                            alive          while it is being made
///                                                            reader.NUMBER  while a recovery reads it
/// ```
struct ClusterDirectory: Sendable {
    let identifier: String
    let keys: [EncryptionKey]
    /// Nil if commands keep it.
    let wal: String?
    let backups: String

    func place(of backup: String) -> String { "\(backups)/\(backup)" }

    /// Those that do not lie on the way to this timeline are marked; nil: the newest timeline.
    func content(on timeline: Timeline? = nil) throws(PluginFailure) -> (backups: [BaseBackup], wal: ArchivedWAL?) {
        var listing = WALListing()
        return try content(on: timeline, &listing)
    }

    /// The same with what an agent remembers, so not for deciding what to remove.
    func content(
        on timeline: Timeline?, _ listing: inout WALListing
    ) throws(PluginFailure) -> (backups: [BaseBackup], wal: ArchivedWAL?) {
        var found = try listBackups()
        let archived = try archivedWAL(on: timeline, since: found.filter(\.isComplete).map(\.timeline).min(), &listing)
        for index in found.indices where found[index].isComplete {
            // A backup is of no use without the one that it adds to.
            let base = found[index].base
            let isAlone = base != nil && !found.contains { $0.name == base && $0.isComplete }
            found[index].isLeftBehind = isAlone || archived?.reaches(found[index], on: timeline) == false
        }
        return (found, archived)
    }

    /// The oldest first, and without a look at the WAL, so none is marked as left behind.
    func listBackups() throws(PluginFailure) -> [BaseBackup] {
        let names = (try fileNames(in: backups) ?? []).filter { BackupName.time(of: $0) != nil }
        return try names.sorted().map(backup)
    }

    private func backup(_ name: String) throws(PluginFailure) -> BaseBackup {
        let place = place(of: name)
        var backup = BaseBackup(name: name, systemIdentifier: identifier)
        backup.startedAt = BackupName.time(of: name) ?? backup.startedAt
        if let text = try read(place + "/" + BackupRecord.file) {
            if var known = BackupRecord.decode(text, name: name, identifier: identifier) {
                known.tablespaceIdentifiers = tablespaceIdentifiers(of: known)
                known.isInUse = BackupReader.isPresent(in: place)
                return known
            }
            backup.isUnreadable = true
            return backup
        }
        let alive = place + "/" + BackupRecord.alive
        var facts = stat()
        // Its directory comes a moment before its first sign of life.
        if stat(alive, &facts) == 0 || stat(place, &facts) == 0 {
            backup.isRunning = time(nil) - facts.st_mtim.tv_sec < BackupRecord.longestSilence
        }
        let sign = (try read(alive)).flatMap { try? JSONValue.parse($0) }
        backup.member = sign?["member"]?.string ?? ""
        backup.base = sign?["base"]?.string
        return backup
    }

    private func tablespaceIdentifiers(of backup: BaseBackup) -> [String: String] {
        let links = place(of: backup.name) + "/data/pg_tblspc"
        var found: [String: String] = [:]
        for name in backup.tablespaces.isEmpty ? [] : (try? fileNames(in: links)) ?? [] {
            let number = SystemFiles.linkTarget("\(links)/\(name)").flatMap { Tablespace.number($0, "") }
            if let number, number <= backup.tablespaces.count { found[backup.tablespaces[number - 1]] = name }
        }
        return found
    }

    func read(_ path: String) throws(PluginFailure) -> String? {
        guard let source = try ByteSource(path, keys: keys) else { return nil }
        // Most are short, and a thousand may be read in a row.
        var bytes = try source.read(ByteSource.piece)
        if bytes.count == ByteSource.piece { bytes += try source.read(1 << 20 - bytes.count) }
        return String(decoding: bytes, as: UTF8.self)
    }
}

/// `20260131T030000Z`
enum BackupName {
    static func name(at time: WallTime) -> String {
        time.iso8601(fractionDigits: 0, zone: "Z").filter { $0 != "-" && $0 != ":" }
    }

    static func time(of name: String) -> WallTime? {
        let text = Array(name.utf8)
        guard text.count == 16, text[8] == UInt8(ascii: "T"), text[15] == UInt8(ascii: "Z") else { return nil }
        func part(_ range: Range<Int>) -> String { String(decoding: text[range], as: UTF8.self) }
        return WallTime.parse(
            "\(part(0..<4))-\(part(4..<6))-\(part(6..<8))T\(part(9..<11)):\(part(11..<13)):\(part(13..<15))Z")?.time
    }
}
