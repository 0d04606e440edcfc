import ClusterModel
import Glibc
import PluginInterfaces

/// WAL files in a directory that all members reach. Blocks.
///
/// `DIRECTORY/SCOPE/SYSTEM-IDENTIFIER/000000010000000A/000000010000000A000000FE.zst`: so two clusters never mix, even if a
/// new one has the name of an old one.
struct ArchiveDirectory: Sendable {
    /// As configured. It must exist: a disk that is not mounted must not look like an empty archive.
    let root: String
    let scope: String
    let form: FileForm
    /// Of each file. Work that takes longer stops and leaves nothing behind.
    var timeout: Duration
    var known: KnownDirectories?

    private func cluster(_ identifier: UInt64) -> String { "\(root)/\(scope)/\(identifier)" }

    private func place(_ name: ArchivedName, _ identifier: UInt64) -> String {
        "\(cluster(identifier))/\(name.directory)/\(name.text)"
    }

    /// Where a file is written.
    func file(_ name: ArchivedName, of identifier: UInt64) -> String { place(name, identifier) + form.suffix }

    /// Copies a file into the archive, and returns false if it was there already. Throws if the archive has another file with
    /// this name.
    @discardableResult
    func push(_ path: String, _ name: ArchivedName, of identifier: UInt64) throws(PluginFailure) -> Bool {
        defer { known?.note(cluster(identifier)) }
        let copy = try write(path, name, of: identifier)
        try finish(copy, from: path, name, of: identifier)
        return copy != nil
    }

    /// The slow part of a push. Returns nil if the archive has the file already.
    func write(_ path: String, _ name: ArchivedName, of identifier: UInt64, isCancelled: () -> Bool = { false })
        throws(PluginFailure) -> UnnamedFile?
    {
        let deadline = ContinuousClock.now + timeout
        guard let source = try ByteSource(path) else { throw PluginFailure("there is no \(path)") }
        var piece = try source.read(ByteSource.piece)
        if name.isSegment { try check(piece, path, source.size, name, identifier) }
        try ArchiveRoots.require(root)
        try known?.require(cluster(identifier))
        let place = place(name, identifier)
        if try has(place, equalTo: path) { return nil }
        try makeDirectories(for: place, below: root)
        try form.require(in: cluster(identifier))
        let target = try ByteTarget(file(name, of: identifier), .new, form)
        while !piece.isEmpty {
            try checkTime(deadline)
            if isCancelled() { throw PluginFailure("it was cancelled") }
            try target.write(piece)
            piece = try source.read(ByteSource.piece)
        }
        return try target.complete()
    }

    /// The rest of a push, after which the file is in the archive, and survives a crash.
    func finish(_ copy: UnnamedFile?, from path: String, _ name: ArchivedName, of identifier: UInt64)
        throws(PluginFailure)
    {
        let place = place(name, identifier)
        if let copy {
            if try copy.name() { return }
            // Another member was quicker.
            guard try has(place, equalTo: path) else { throw PluginFailure("\(place) has come and gone") }
        }
        // Whoever gave the file its name may have been killed before this.
        try ByteTarget.syncDirectory(of: place)
    }

    /// Copies a file out of the archive; returns false if it is not there.
    func fetch(_ name: ArchivedName, to path: String, of identifier: UInt64) throws(PluginFailure) -> Bool {
        let deadline = ContinuousClock.now + timeout
        let place = place(name, identifier)
        let cluster = cluster(identifier)
        // A standby learns it before its promotion.
        known?.note(cluster)
        guard let source = try ByteSource.any(place, keys: form.keys) else {
            try ArchiveRoots.require(root)
            guard access(cluster, F_OK) == 0 else {
                throw PluginFailure(
                    "there is no \(cluster), where the WAL of this cluster would be: is the disk mounted, and is scope "
                        + "the name of the cluster that wrote it?")
            }
            guard let later = try later(than: name, in: cluster), !Self.isComplete(name, beside: path) else {
                return false
            }
            // It may have arrived in the meantime, just before the later one.
            guard try ByteSource.any(place, keys: form.keys) != nil else {
                throw PluginFailure("\(name.text) is missing, although the archive has \(later)")
            }
            return try fetch(name, to: path, of: identifier)
        }
        let target = try ByteTarget(path, .replacing)
        var piece = try source.read(ByteSource.piece)
        let header = SegmentHeader(piece)
        var size: UInt64 = 0
        while !piece.isEmpty {
            try checkTime(deadline)
            size += UInt64(piece.count)
            try target.write(piece)
            piece = try source.read(ByteSource.piece)
        }
        if name.isSegment, header?.segmentSize != size {
            throw PluginFailure("\(place) is damaged: it is not a WAL segment of \(size) bytes")
        }
        return try target.finish()
    }

    /// Whether a recovery finds all of this segment in its own `pg_wal`. A standby's backup can begin before the archive does.
    /// The last segment of a backup does not count, because recovery would take its end for the end of the WAL.
    private static func isComplete(_ name: ArchivedName, beside path: String) -> Bool {
        func header(_ name: String) -> SegmentHeader? {
            let file = path.dropLast("RECOVERYXLOG".count) + name
            return (try? ByteSource(String(file))?.read(SegmentHeader.size)).flatMap { SegmentHeader($0) }
        }
        guard path.hasSuffix("/RECOVERYXLOG"), let own = header(name.text),
            let segment = name.segment(size: own.segmentSize), own.start == segment.start, let next = segment.next
        else { return false }
        return header(next.name)?.start == next.start
    }

    /// A later segment of the same timeline: then this one is a gap, and not the end of the WAL.
    private func later(than name: ArchivedName, in cluster: String) throws(PluginFailure) -> String? {
        guard name.kind == .segment else { return nil }
        let directories = (try fileNames(in: cluster) ?? []).filter {
            $0.utf8.count == 16 && $0.hasPrefix(name.text.prefix(8)) && $0 >= name.directory
        }
        for directory in directories.sorted() {
            let names = (try fileNames(in: "\(cluster)/\(directory)") ?? []).compactMap(ArchivedName.init(file:))
            let later = names.filter { $0.kind == .segment && $0.text > name.text }.map(\.text).min()
            if let later { return later }
        }
        return nil
    }

    private func checkTime(_ deadline: ContinuousClock.Instant) throws(PluginFailure) {
        if ContinuousClock.now > deadline {
            throw PluginFailure("the archive \(root) did not respond within \(timeout)")
        }
    }

    /// A segment that PostgreSQL gave must be the one that its name says.
    private func check(
        _ beginning: [UInt8], _ path: String, _ size: UInt64, _ name: ArchivedName, _ identifier: UInt64
    ) throws(PluginFailure) {
        guard let header = SegmentHeader(beginning), header.segmentSize == size,
            name.segment(size: size)?.start == header.start
        else { throw PluginFailure("\(path) is not the WAL segment \(name.text)") }
        guard header.systemIdentifier == identifier else {
            throw PluginFailure(
                "\(path) is from another cluster: its system identifier is \(header.systemIdentifier), ours is "
                    + "\(identifier)")
        }
    }

    /// Whether the file is in the archive. Throws if its content differs: nothing is ever overwritten.
    private func has(_ place: String, equalTo path: String) throws(PluginFailure) -> Bool {
        guard let old = try ByteSource.any(place, keys: form.keys) else { return false }
        guard let new = try ByteSource(path) else { throw PluginFailure("there is no \(path)") }
        while true {
            let left = try old.read(ByteSource.piece)
            let right = try new.read(ByteSource.piece)
            guard left == right else {
                throw PluginFailure(
                    "the archive already has a different file at \(place), which is not overwritten. Two primaries may have written this "
                        + "WAL, or the archive has a damaged copy")
            }
            if left.isEmpty { return true }
        }
    }
}

/// Makes the directories that a file or directory of the archive lies in.
func makeDirectories(for place: String, below root: String) throws(PluginFailure) {
    var path = root
    for part in place.dropFirst(root.count + 1).split(separator: "/").dropLast() {
        path += "/" + part
        if mkdir(path, 0o700) == 0 {
            try ByteTarget.syncDirectory(of: path)
        } else if errno != EEXIST {
            throw .file("create", path)
        }
    }
}
