package import ClusterModel

/// Makes sealed data fit this host, while the live server may still be running.
extension RestorePlace {
    /// Checks that the sealed data of a restore can be installed, and gives it this host's configuration and layout. It can be
    /// repeated, and is fast if nothing has changed.
    ///
    /// - Returns: its seal, and the history of its timeline.
    @discardableResult
    package func prepare(id: String, _ layout: PostgresLayout) throws(PostgresError) -> (Seal, TimelineAncestry) {
        let staged = try root + "/" + requireStaged().set
        try Postmaster.requireNone(on: staged)
        try requireRoomForSlots(staged, layout)
        try moveWALToItsDisk(staged)
        let seal = try plan(id: id).seal
        try HostFiles(layout).copy(to: staged)
        // What the recovery has left, and what would make the agent take the data for a standby's.
        for name in ["standby.signal", "recovery.signal", "matriarch.standby", "postmaster.pid"] {
            try Files.remove(staged + "/" + name)
        }
        // Without archive_mode, PostgreSQL has not noted that the history file is to be archived.
        let history = TimelineAncestry.fileName(seal.timeline)
        if !UnarchivedWAL.hasStatus(history, dataDirectory: staged) {
            try Files.replace("\(staged)/pg_wal/archive_status/\(history).ready", with: [], mode: 0o600)
        }
        try TimelineNumbers.replacePlaceholders(in: staged, withHistoriesOf: live.path)
        guard let ancestry = try TimelineAncestry.read(dataDirectory: staged, timeline: seal.timeline)?.ancestry else {
            throw PostgresError(.file, "\(staged)/pg_wal/\(history) does not exist")
        }
        return (seal, ancestry)
    }

    /// Former data has the slots that it had then, and PostgreSQL does not start with more than it has room for.
    private func requireRoomForSlots(_ staged: String, _ layout: PostgresLayout) throws(PostgresError) {
        let name = "max_replication_slots"
        let slots = (try Files.list(staged + "/pg_replslot") ?? []).count { !$0.hasSuffix(".tmp") }
        guard let most = layout.controlledParameters.last(where: { $0.name == name }).flatMap({ Int($0.value) }),
            slots > most
        else { return }
        throw PostgresError(
            .refused,
            "that data has \(slots) replication slots, but \(name) is \(most): run `matriarch edit-config -p \(name)=\(slots)` first"
        )
    }

    /// Moves WAL that was restored into the data directory to the disk on which this host keeps WAL.
    private func moveWALToItsDisk(_ staged: String) throws(PostgresError) {
        let path = staged + "/pg_wal"
        let moved = staged + "/pg_wal.moved"
        if Files.linkTarget(path) == nil, let part = try stagedWAL() {
            // It is missing if an earlier call was interrupted after the copy.
            if Files.exists(path) {
                try Files.removeTree(part)
                try Files.copyTree(path, to: part)
                try Files.move(path, to: moved)
            }
            try Files.link(path, to: part)
        }
        try Files.removeTree(moved)
    }
}
