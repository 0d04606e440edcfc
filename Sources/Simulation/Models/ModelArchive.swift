import ClusterModel

/// An archive that is written with `test ! -f … && cp`: in place, and never over an existing file.
struct ModelArchive {
    static let segmentSize: UInt64 = 1 << 20

    /// Whether each file is whole.
    var files: [String: Bool] = [:]
    var takes = Duration.milliseconds(50)
    var isDown = false
    /// Whether the members have a `restore_command`.
    var canReadBack = true
}

/// The WAL files of one member, and its archiver.
struct ModelWAL {
    var files: [String: WALSurvey.Status] = [:]
    var kept: Set<String> = []
    /// Up to where ``files`` has been filled.
    var end = LSN.zero
    /// The position and time of the server's start, where its first restartpoint is.
    var start: (run: Int, position: LSN, at: Instant)?
    var hasSlot = false
    var isArchiving = false
    var failure: (file: String, at: Instant)?
    /// That of stopped data, which a rewind moves back.
    var restartpoint: LSN?
}
