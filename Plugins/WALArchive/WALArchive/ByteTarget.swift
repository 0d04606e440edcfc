import CZstandard
import Glibc
import PluginInterfaces
import SystemServices

/// A new file that is written in pieces, compressed and encrypted if wanted. It is removed unless it gets its name in the end. Blocks.
final class ByteTarget {
    private let path: String
    private let temporary: String
    private var descriptor: Int32
    private let encoder: OpaquePointer?
    private var output: [UInt8]
    private var sealer: Sealer?
    /// What is not encrypted yet: less than a piece.
    private var unsealed: [UInt8] = []

    /// How a finished file gets its name.
    enum Naming {
        /// Safe on disk. Fails if there is one already.
        case new
        /// Replaces another one. It need not survive a crash of the host.
        case replacing
    }

    private let naming: Naming

    /// - Parameter path: with the suffix of the form.
    init(_ path: String, _ naming: Naming, _ form: FileForm = .plain) throws(PluginFailure) {
        self.path = path
        self.naming = naming
        switch naming {
        case .new: temporary = "\(path).\(String(UInt64.random(in: .min ... .max), radix: 36)).new"
        case .replacing:
            // One name, so that killed processes leave one file at most.
            temporary = path + ".new"
            unlink(temporary)
        }
        encoder = form.level == nil ? nil : ZSTD_createCCtx()
        output = [UInt8](repeating: 0, count: form.level == nil ? 0 : ByteSource.piece)
        if let encoder, let level = form.level {
            ZSTD_CCtx_setParameter(encoder, ZSTD_c_compressionLevel, Int32(level))
            ZSTD_CCtx_setParameter(encoder, ZSTD_c_checksumFlag, 1)
        }
        descriptor = open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw .file("create", temporary) }
        guard let key = form.keys.first else { return }
        let sealer = Sealer(key)
        try store(sealer.header, sealer.header.count)
        self.sealer = sealer
    }

    deinit {
        if descriptor >= 0 {
            close(descriptor)
            unlink(temporary)
        }
        if let encoder { ZSTD_freeCCtx(encoder) }
    }

    /// Lets two threads of the library compress a long stream, while the caller goes on reading it. Before the first write.
    func compressInBackground() {
        guard let encoder else { return }
        ZSTD_CCtx_setParameter(encoder, ZSTD_c_nbWorkers, 2)
        ZSTD_CCtx_setParameter(encoder, ZSTD_c_jobSize, 16 << 20)
    }

    func write(_ bytes: [UInt8]) throws(PluginFailure) {
        guard let encoder else { return try save(bytes, bytes.count) }
        try compress(encoder, bytes, isEnd: false)
    }

    /// Gives the file its name. Returns false, and removes it, if a new one cannot have it because another exists.
    func finish() throws(PluginFailure) -> Bool { try complete().name() }

    /// Writes the rest, and closes the file.
    func complete() throws(PluginFailure) -> UnnamedFile {
        if let encoder { try compress(encoder, [], isEnd: true) }
        try seal(isLast: true)
        if naming == .new, fsync(descriptor) != 0 { throw .file("write", temporary) }
        let file = UnnamedFile(temporary: temporary, path: path, naming: naming)
        let closed = close(descriptor)
        descriptor = -1
        // Network file systems may report only now that the disk is full.
        guard closed == 0 else { throw .file("write", temporary) }
        return file
    }

    /// Makes a new name in the directory survive a crash of the host.
    static func syncDirectory(of path: String) throws(PluginFailure) {
        let parent = path.lastIndex(of: "/").map { String(path[..<$0]) } ?? "."
        let directory = open(parent.isEmpty ? "/" : parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard directory >= 0 else { throw .file("open", parent) }
        defer { close(directory) }
        // Some network file systems refuse this, and need none.
        guard fsync(directory) == 0 || errno == EINVAL else { throw .file("write", parent) }
    }

    private func compress(_ encoder: OpaquePointer, _ bytes: [UInt8], isEnd: Bool) throws(PluginFailure) {
        var place = 0
        while true {
            var count = 0
            let left = bytes.withUnsafeBytes { from in
                output.withUnsafeMutableBytes { to in
                    var source = ZSTD_inBuffer(src: from.baseAddress, size: from.count, pos: place)
                    var target = ZSTD_outBuffer(dst: to.baseAddress, size: to.count, pos: 0)
                    let left = ZSTD_compressStream2(encoder, &target, &source, isEnd ? ZSTD_e_end : ZSTD_e_continue)
                    place = source.pos
                    count = target.pos
                    return left
                }
            }
            if ZSTD_isError(left) != 0 {
                throw PluginFailure("cannot compress \(path): \(String(cString: ZSTD_getErrorName(left)))")
            }
            try save(output, count)
            if isEnd ? left == 0 : place == bytes.count { return }
        }
    }

    private func save(_ bytes: [UInt8], _ count: Int) throws(PluginFailure) {
        guard sealer != nil else { return try store(bytes, count) }
        var place = 0
        while place < count {
            let step = min(count - place, ByteSource.piece - unsealed.count)
            unsealed += bytes[place..<place + step]
            place += step
            if unsealed.count == ByteSource.piece { try seal(isLast: false) }
        }
    }

    private func seal(isLast: Bool) throws(PluginFailure) {
        guard let sealed = sealer?.seal(unsealed, isLast: isLast) else { return }
        unsealed.removeAll(keepingCapacity: true)
        try store(sealed, sealed.count)
    }

    private func store(_ bytes: [UInt8], _ count: Int) throws(PluginFailure) {
        guard SystemFiles.write(bytes[..<count], to: descriptor) else { throw .file("write", temporary) }
    }
}

/// A complete file under a temporary name. It is removed unless it gets its name. Blocks.
final class UnnamedFile: Sendable {
    private let temporary: String
    private let path: String
    private let naming: ByteTarget.Naming

    fileprivate init(temporary: String, path: String, naming: ByteTarget.Naming) {
        self.temporary = temporary
        self.path = path
        self.naming = naming
    }

    deinit { unlink(temporary) }

    /// Returns false if a new file cannot have its name because another exists.
    func name() throws(PluginFailure) -> Bool {
        if naming == .replacing {
            guard rename(temporary, path) == 0 else { throw .file("write", path) }
            return true
        }
        if link(temporary, path) != 0 {
            if errno == EEXIST { return false }
            // Some file systems have no links.
            guard [EPERM, ENOTSUP, ENOSYS, EMLINK].contains(errno), access(path, F_OK) != 0,
                rename(temporary, path) == 0
            else { throw .file("write", path) }
        }
        try ByteTarget.syncDirectory(of: path)
        return true
    }
}
