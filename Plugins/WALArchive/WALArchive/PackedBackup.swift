import ChildProcesses
import ClusterModel
import Glibc
import PluginInterfaces
import SystemServices

/// A base backup as one tar file, which is compressed, encrypted or both. No plain text of an encrypted one lies in the archive.
struct PackedBackup: Sendable {
    let backup: BaseBackup
    /// The backup's directory.
    let place: String
    let form: FileForm

    /// What only the process that writes the file sees.
    struct Written: Sendable {
        var bytes: UInt64 = 0
        var storedBytes: UInt64?
        var endOfManifest = ""
    }

    /// Without the suffix of the form.
    var file: String { place + "/data.tar" }

    /// Stores what pg_basebackup writes to its standard output.
    ///
    /// - Parameter connection: of libpq, to the same server.
    func make(
        _ command: PluginCommand, _ connection: String, _ context: JobContext,
        _ onLine: @escaping @Sendable (String) -> Void
    ) async throws(PluginFailure) -> (end: CommandEnd, written: Written) {
        var pipe = try NamedPipe()
        defer { pipe.remove() }
        let flow = ArchiveFlow()
        let source = pipe.duplicate(pipe.reader)
        async let written = onThread { isCancelled throws(PluginFailure) in try store(source, flow, isCancelled) }
        var wrapped = command
        wrapped.executable = "/bin/sh"
        wrapped.arguments =
            ["-c", Self.holdingWAL, "sh", pipe.path, context.binary("psql"), connection, command.executable]
            + command.arguments
        let end = await flow.run { [wrapped] in await context.run(wrapped, onLine) }
        if flow.isStuck, !flow.hasFailed { throw PluginFailure("the archive \(place) does not respond") }
        // Only now does the other side find the end.
        pipe.closeWriter()
        return (end, try await written.get())
    }

    /// A server removes old WAL while it is copied. Only pg_basebackup's other formats hold it with a slot of their own.
    private static let holdingWAL = """
        exec 3>"$1"
        pipe=$1 psql=$2 connection=$3
        shift 3
        mkfifo "$pipe.answer" || exit
        {
            printf '%s\\n' "CREATE_REPLICATION_SLOT matriarch_backup_$$ TEMPORARY PHYSICAL RESERVE_WAL;" '\\echo'
            exec 4<"$pipe.answer"
            read -r _ <&4
            "$@" >&3
            echo $? >"$pipe.status"
        } | "$psql" --no-psqlrc --no-password --quiet --dbname="$connection replication=true" >"$pipe.answer" 3>&-
        exit "$(cat "$pipe.status")"
        """

    private func store(_ descriptor: Int32, _ flow: ArchiveFlow, _ isCancelled: () -> Bool) throws(PluginFailure)
        -> Written
    {
        defer { close(descriptor) }
        do throws(PluginFailure) {
            let path = file + form.suffix
            let target = try flow.touching { () throws(PluginFailure) in try ByteTarget(path, .new, form) }
            target.compressInBackground()
            var written = Written()
            var last: [[UInt8]] = []
            while case let piece = try Self.piece(from: descriptor), !piece.isEmpty {
                try flow.touching { () throws(PluginFailure) in try target.write(piece) }
                written.bytes += UInt64(piece.count)
                last = last.suffix(1) + [piece]
            }
            if isCancelled() { throw PluginFailure("it was cancelled") }
            guard try target.finish() else { throw PluginFailure("\(file) was made twice") }
            var facts = stat()
            if form.level != nil, stat(path, &facts) == 0 { written.storedBytes = UInt64(clamping: facts.st_size) }
            written.endOfManifest = String(decoding: last.joined().suffix(1 << 16).filter { $0 != 0 }, as: UTF8.self)
            return written
        } catch {
            flow.fail()
            throw error
        }
    }

    /// A whole piece, or less at the end.
    private static func piece(from descriptor: Int32) throws(PluginFailure) -> [UInt8] {
        var piece = [UInt8](repeating: 0, count: ByteSource.piece)
        var done = 0
        while done < piece.count {
            let count = piece.withUnsafeMutableBytes {
                Glibc.read(descriptor, $0.baseAddress?.advanced(by: done), $0.count - done)
            }
            if count < 0, errno == EINTR { continue }
            guard count >= 0 else { throw .file("read", "what pg_basebackup writes") }
            if count == 0 { break }
            done += count
        }
        piece.removeLast(piece.count - done)
        return piece
    }

    func restore(to target: String, step: String, _ context: JobContext) async throws(PluginFailure) {
        var pipe = try NamedPipe()
        defer { pipe.remove() }
        let flow = ArchiveFlow()
        let sink = pipe.duplicate(pipe.writer)
        pipe.closeWriter()
        async let fed = onThread { isCancelled throws(PluginFailure) in try feed(sink, flow, step, context, isCancelled)
        }
        let tail = LineTail()
        let script = #"umask 077 && mkdir -p -- "$2" && chmod 700 -- "$2" && exec tar -xp -f - -C "$2" <"$1""#
        let command = PluginCommand("/bin/sh", ["-c", script, "sh", pipe.path, target])
        let end = await flow.run { await context.run(command) { tail.add($0) } }
        if flow.isStuck, !flow.hasFailed { throw PluginFailure("the archive \(place) does not respond") }
        // What the command has not read cannot be written any more.
        pipe.closeReader()
        try await fed.get()
        guard end.isSuccess else {
            throw PluginFailure("unpacking \(file) to \(target): tar \(end.explanation)\(tail.suffix)")
        }
    }

    private func feed(
        _ descriptor: Int32, _ flow: ArchiveFlow, _ step: String, _ context: JobContext, _ isCancelled: () -> Bool
    ) throws(PluginFailure) {
        defer { close(descriptor) }
        // The command may end before it has read everything, and says why.
        signal(SIGPIPE, SIG_IGN)
        do throws(PluginFailure) {
            let read = try open(flow, step: step, context)
            while !isCancelled(), case let piece = try read(ByteSource.piece), !piece.isEmpty {
                guard SystemFiles.write(piece[...], to: descriptor) else { return }
            }
        } catch {
            flow.fail()
            throw error
        }
    }

    /// Opens the tar stream, and reports how far it has been read.
    func open(_ flow: ArchiveFlow, step: String, _ context: JobContext) throws(PluginFailure) -> TarReader.Read {
        let found = try flow.touching { () throws(PluginFailure) in try ByteSource.any(file, keys: form.keys) }
        guard let source = found else { throw PluginFailure("there is no \(file)") }
        var done: UInt64 = 0
        var reported: UInt64 = 0
        context.progress(JobProgress(step: step, totalBytes: backup.bytes))
        return { count throws(PluginFailure) in
            if done - reported >= 16 << 20 {
                context.progress(JobProgress(step: step, doneBytes: min(done, backup.bytes), totalBytes: backup.bytes))
                reported = done
            }
            let piece = try flow.touching { () throws(PluginFailure) in try source.read(count) }
            done += UInt64(piece.count)
            return piece
        }
    }
}

/// A pipe between a command and this process, in a directory that only this account can read. Both ends are open from the
/// beginning, so that neither side waits for the other.
private struct NamedPipe {
    private let directory: String
    private(set) var reader: Int32 = -1
    private(set) var writer: Int32 = -1
    var path: String { directory + "/pipe" }

    init() throws(PluginFailure) {
        directory = try makeTemporaryDirectory()
        guard mkfifo(path, 0o600) == 0 else { throw .file("create", path) }
        reader = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC)
        writer = open(path, O_WRONLY | O_CLOEXEC)
        guard reader >= 0, writer >= 0, fcntl(reader, F_SETFL, 0) == 0 else { throw .file("open", path) }
        // F_SETPIPE_SZ. With more room, the two sides wait less for each other.
        _ = fcntl(reader, 1031, 1 << 20)
    }

    /// For a thread that may outlive the pipe.
    func duplicate(_ descriptor: Int32) -> Int32 { fcntl(descriptor, F_DUPFD_CLOEXEC, 0) }

    mutating func closeReader() { Self.close(&reader) }
    mutating func closeWriter() { Self.close(&writer) }

    mutating func remove() {
        closeReader()
        closeWriter()
        for file in [path, path + ".answer", path + ".status"] { unlink(file) }
        rmdir(directory)
    }

    private static func close(_ descriptor: inout Int32) {
        if descriptor >= 0 { Glibc.close(descriptor) }
        descriptor = -1
    }
}
