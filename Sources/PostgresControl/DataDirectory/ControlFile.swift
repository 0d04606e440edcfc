package import ClusterModel
import Synchronization
import SystemServices

/// Reads `pg_control`, the state of a data directory, without a running server.
package enum ControlFile {
    /// Fields that only this module needs.
    package struct Geometry: Hashable, Sendable {
        package var controlVersion: UInt32
        package var catalogVersion: UInt32
        package var walBlockSize: UInt32
        package var walSegmentSize: UInt32
        /// Where the recovery from the last checkpoint begins.
        var redo: LSN
    }

    package typealias Content = (data: ControlData, geometry: Geometry)

    /// The formats of PostgreSQL 13 to 19.
    private static let formats: Set<UInt32> = [1300, 1700, 1800, 1905]
    static let longest = 8192

    /// Has this `pg_controldata` read files of a format that this release does not know, such as those of a newer PostgreSQL.
    ///
    /// Nil, as long as nothing else is said: the one that packages install for the data's version.
    package static func use(program: String?) {
        ControlReport.configured.withLock { $0 = program }
    }

    /// Reads the file; nil if there is none. Takes microseconds, or as long as `pg_controldata` takes, ten seconds at most:
    /// never call it on the cooperative pool.
    ///
    /// The server writes the file while it may be read, so a wrong checksum is checked again a few times.
    package static func read(
        dataDirectory: String, name: String = "pg_control"
    ) throws(PostgresError) -> Content? {
        let path = dataDirectory + "/global/" + name
        var lastError: PostgresError?
        for _ in 0..<5 {
            guard let bytes = try Files.read(path, limit: longest) else { return nil }
            do throws(PostgresError) {
                return try decode(bytes)
            } catch {
                lastError = PostgresError(.malformed, "\(path): \(error.message)")
            }
            // The program reads no file of another name.
            guard name == "pg_control", bytes.count >= 296, !formats.contains(Fields(bytes: bytes).unsigned32(8)) else {
                continue
            }
            do throws(PostgresError) {
                return try ControlReport.read(dataDirectory, bytes)
            } catch {
                let both = (lastError?.message ?? path) + ", and " + error.message
                lastError = PostgresError(.malformed, both)
                // Asking again would not help.
                if error.kind != .malformed { break }
            }
        }
        throw lastError ?? PostgresError(.malformed, path)
    }

    /// The control data as a start has to judge it. A copy whose recovery has not begun is no crashed primary, although its
    /// control file is the source's.
    package static func readAsData(dataDirectory: String) throws(PostgresError) -> ControlData? {
        guard let (control, geometry) = try read(dataDirectory: dataDirectory) else { return nil }
        var data = control
        if data.state == .shutDown {
            data.lastRecordBeforeSwitch = WALRecord.lastBeforeSwitch(
                to: data.checkpoint, timeline: data.timeline, dataDirectory: dataDirectory, geometry: geometry)
        }
        if data.state == .inProduction, Files.exists(dataDirectory + "/backup_label") {
            data.state = .inArchiveRecovery
        }
        return data
    }

    /// Like `read`, on a thread that may block on a stuck disk.
    package static func load(
        dataDirectory: String
    ) async throws(PostgresError) -> Content? {
        try await blocking { () throws(PostgresError) in try read(dataDirectory: dataDirectory) }
    }

    /// Decodes the file of PostgreSQL 13 to 19 on a 64-bit little-endian host.
    static func decode(_ bytes: [UInt8]) throws(PostgresError) -> Content {
        guard bytes.count >= 296 else { throw PostgresError(.malformed, "only \(bytes.count) bytes long") }
        let fields = Fields(bytes: bytes)
        let version = fields.unsigned32(8)
        let checksumOffset: Int
        // How far the fields have moved: from the minimum recovery point on, from the WAL's block size on, and the data checksums.
        var moved = (recovery: 0, wal: 0, checksums: 0)
        switch version {
        // 13 to 16; 17 has moved `wal_level` into a gap of the checkpoint's copy.
        case 1300, 1700: checksumOffset = 288
        // 18: the signedness of char, one byte before the nonce.
        case 1800: checksumOffset = 292
        case 1905:
            checksumOffset = 308
            moved = (8, 12, 16)
        default: throw PostgresError(.malformed, "unknown format \(version) of the control file")
        }
        guard bytes.count >= checksumOffset + 4 else {
            throw PostgresError(.malformed, "only \(bytes.count) bytes long")
        }
        let computed = CRC32C.checksum(bytes[0..<checksumOffset])
        guard computed == fields.unsigned32(checksumOffset) else {
            throw PostgresError(.malformed, "the control file's checksum is wrong: it is damaged or incomplete")
        }
        let data = ControlData(
            systemIdentifier: String(fields.unsigned64(0)),
            state: fields.state,
            timeline: Timeline(fields.unsigned32(48)), checkpoint: LSN(fields.unsigned64(32)),
            minimumRecoveryEnd: LSN(fields.unsigned64(136 + moved.recovery)),
            minimumRecoveryTimeline: Timeline(fields.unsigned32(144 + moved.recovery)),
            hasChecksums: fields.unsigned32(252 + moved.checksums) != 0, walLogHints: bytes[176 + moved.recovery] != 0,
            settings: [
                "max_connections": Int64(fields.unsigned32(180 + moved.recovery)),
                "max_worker_processes": Int64(fields.unsigned32(184 + moved.recovery)),
                "max_wal_senders": Int64(fields.unsigned32(188 + moved.recovery)),
                "max_prepared_transactions": Int64(fields.unsigned32(192 + moved.recovery)),
                "max_locks_per_transaction": Int64(fields.unsigned32(196 + moved.recovery)),
            ])
        let geometry = Geometry(
            controlVersion: version, catalogVersion: fields.unsigned32(12),
            walBlockSize: fields.unsigned32(224 + moved.wal),
            walSegmentSize: fields.unsigned32(228 + moved.wal), redo: LSN(fields.unsigned64(40)))
        return (data, geometry)
    }

    /// Whether a file of an unknown format has its identifier and its state where the archive and the guard read them.
    static func begins(_ bytes: [UInt8], with data: ControlData) -> Bool {
        let fields = Fields(bytes: bytes)
        return String(fields.unsigned64(0)) == data.systemIdentifier && fields.state == data.state
    }

    /// Parses the output of `pg_controldata` in the C locale.
    static func parseReport(_ lines: [String]) -> Content? {
        var values: [String: String] = [:]
        for line in lines {
            guard let colon = line.firstIndex(of: ":") else { continue }
            values[String(line[..<colon].trimmed)] = String(line[line.index(after: colon)...].trimmed)
        }
        guard let system = values["Database system identifier"], UInt64(system) != nil,
            let state = values["Database cluster state"],
            let timeline = values["Latest checkpoint's TimeLineID"].flatMap({ UInt32($0) }),
            let checkpoint = values["Latest checkpoint location"].flatMap({ LSN(text: $0) }),
            let recoveryEnd = values["Minimum recovery ending location"].flatMap({ LSN(text: $0) }),
            let recoveryTimeline = values["Min recovery ending loc's timeline"].flatMap({ UInt32($0) }),
            let segment = values["Bytes per WAL segment"].flatMap({ UInt32($0) }), segment >= 1 << 20,
            let block = values["WAL block size"].flatMap({ UInt32($0) }), block >= 1024
        else { return nil }
        var settings: [String: Int64] = [:]
        let names = [
            ("max_connections setting", "max_connections"), ("max_worker_processes setting", "max_worker_processes"),
            ("max_wal_senders setting", "max_wal_senders"), ("max_prepared_xacts setting", "max_prepared_transactions"),
            ("max_locks_per_xact setting", "max_locks_per_transaction"),
        ]
        for (label, name) in names { settings[name] = values[label].flatMap { Int64($0) } }
        let data = ControlData(
            systemIdentifier: system, state: ControlData.State(rawValue: state) ?? .unrecognized,
            timeline: Timeline(timeline), checkpoint: checkpoint,
            minimumRecoveryEnd: recoveryEnd, minimumRecoveryTimeline: Timeline(recoveryTimeline),
            hasChecksums: values["Data page checksum version"].flatMap { Int($0) }.map { $0 != 0 } ?? false,
            walLogHints: values["wal_log_hints setting"] == "on", settings: settings)
        func number(_ label: String) -> UInt32 { values[label].flatMap { UInt32($0) } ?? 0 }
        let geometry = Geometry(
            controlVersion: number("pg_control version number"), catalogVersion: number("Catalog version number"),
            walBlockSize: block, walSegmentSize: segment,
            redo: values["Latest checkpoint's REDO location"].flatMap { LSN(text: $0) } ?? .zero)
        return (data, geometry)
    }

    private struct Fields {
        var bytes: [UInt8]

        var state: ControlData.State {
            let states: [ControlData.State] = [
                .startingUp, .shutDown, .shutDownInRecovery, .shuttingDown, .inCrashRecovery, .inArchiveRecovery,
                .inProduction,
            ]
            return states.dropFirst(Int(unsigned32(16))).first ?? .unrecognized
        }

        func unsigned32(_ offset: Int) -> UInt32 {
            (0..<4).reduce(0) { $0 | UInt32(bytes[offset + $1]) << (8 * UInt32($1)) }
        }

        func unsigned64(_ offset: Int) -> UInt64 {
            UInt64(unsigned32(offset)) | UInt64(unsigned32(offset + 4)) << 32
        }
    }
}
