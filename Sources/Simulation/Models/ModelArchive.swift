package import ClusterModel

/// An archive that is written with `test ! -f … && cp`: in place, and never over an existing file.
package struct ModelArchive {
    static let segmentSize: UInt64 = 1 << 20

    /// Whether each file is whole.
    package var files: [String: Bool] = [:]
    package var takes: Duration
    package var isDown = false
    /// Whether the members have a `restore_command`.
    package var canReadBack: Bool
    /// The files in a second destination; nil if there is none. Such a command accepts a file again, as pgBackRest does.
    package var mirror: Set<String>?
    package var isMirrorDown = false

    package init(takes: Duration, canReadBack: Bool = true, mirror: Set<String>? = nil) {
        self.takes = takes
        self.canReadBack = canReadBack
        self.mirror = mirror
    }

    package func refuses(_ name: String) -> Bool { files[name] == false || files[name] == true && mirror == nil }

    /// Whether every destination has the whole file.
    package func has(_ name: String) -> Bool { files[name] == true && mirror?.contains(name) != false }

    /// Returns whether the command succeeds.
    mutating func finish(_ name: String) -> Bool {
        files[name] = true
        if !isMirrorDown { mirror?.insert(name) }
        return !isMirrorDown
    }
}

/// The WAL files of one member, and its archiver.
package struct ModelWAL {
    package var files: [String: WALSurvey.Status] = [:]
    package var kept: Set<String> = []
    /// Up to where ``files`` has been filled.
    package var end = LSN.zero
    /// The position and time of the server's start, where its first restartpoint is.
    package var start: (run: Int, position: LSN, at: Instant)?
    var hasSlot = false
    package var isArchiving = false
    /// Whether the running `archive_command` is still alive; nil if none runs.
    var command: (() -> Bool)?
    /// Those of the archiver, since the agent's last offer.
    var attempts: [(file: String, hasSucceeded: Bool)] = []
    var failure: (file: String, at: Instant)?
    /// That of stopped data, which a rewind moves back.
    var restartpoint: LSN?
}
