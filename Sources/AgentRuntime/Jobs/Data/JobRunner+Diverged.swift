import AgentConfiguration
import ChildProcesses
import ClusterModel
import HighAvailability
import Logging
import PluginInterfaces
import PostgresControl
import SystemServices

/// Data that the cluster went on without. It may have acknowledged writes that exist nowhere else.
extension JobRunner {
    private var diverged: DivergedDirectory { DivergedDirectory(stateDirectory: state.path) }

    /// Copies the WAL that the leader does not have, before this server's data is rewound or removed. The server is down.
    /// A failure is logged only, because the cluster needs the member more than the copy.
    ///
    /// - Parameters:
    ///   - leader: the history of the server that this one is to follow.
    ///   - isLinked: keeps the files themselves, which need no more space. Only for data that is about to be removed.
    ///   - isForced: whether that data is removed even if its WAL is not kept completely.
    /// - Returns: whether everything is kept that the leader does not have.
    @discardableResult
    func keepDivergedWAL(past leader: TimelineAncestry, isLinked: Bool = false, isForced: Bool = false) async -> Bool {
        let diverged = self.diverged
        let directory = layout.dataDirectory
        if await isAbandonedByRestore(directory, leader: leader) {
            logger.info(
                "the WAL after the restore's target is not kept here, because the former data of the restore has it")
            return true
        }
        if inputs.isForked {
            logger.warning(
                "the WAL that the leader does not have is not saved, because it is not known where it begins")
            return false
        }
        let twin = await possibleTwin()
        do throws(PostgresError) {
            let found = try await blocking { () throws(PostgresError) -> DivergedWAL? in
                guard let wal = try DivergedWAL.find(dataDirectory: directory, leader: leader, twin: twin) else {
                    return nil
                }
                let isKept = try diverged.list().contains {
                    $0.directory == nil && $0.timeline == wal.history.timeline && $0.fork == wal.fork
                }
                return isKept ? nil : wal
            }
            guard let wal = found else { return true }
            let transactions = await countTransactions(wal, in: directory)
            if transactions == 0 {
                logger.info("no transaction is lost: none committed here after the fork at \(wal.fork)")
                return true
            }
            let lost = "\(Self.words(transactions)) committed here after the fork at \(wal.fork)"
            let place = state.path
            let free = await blocking { DiskSpace.free(place) } ?? 0
            guard isLinked || wal.size < free / 2 else {
                logger.warning(
                    "\(lost). The WAL is not kept, because it requires \(wal.size >> 20) MB and only \(free >> 20) MB of disk space is free"
                )
                return false
            }
            try await remove(unfinished: diverged.draft)
            try await blocking { () throws(PostgresError) in try diverged.prepare() }
            // Data that is not kept completely stays, and PostgreSQL would recycle a linked file in place.
            guard !isLinked || isForced || wal.files.count <= WALCopies.most else {
                logger.warning("\(lost). The WAL is not kept, because it has more than \(WALCopies.most) files")
                return false
            }
            let end = await copyWAL(
                Array(wal.files.prefix(WALCopies.most)), to: diverged.draft + "/pg_wal", isLinked: isLinked)
            guard end.isSuccess else {
                logger.warning("\(lost). The WAL is not kept: copying it \(end.explanation)")
                try await remove(unfinished: diverged.draft)
                return false
            }
            let data = DivergedData(
                time: SystemClock.wallTime(), member: setup.settings.name, timeline: wal.history.timeline,
                fork: wal.fork, end: wal.end, transactions: transactions, size: wal.size)
            let kept = try await blocking { () throws(PostgresError) in try diverged.add(data) }
            logger.warning("\(lost). The new leader does not have them: see `matriarch diverged show \(kept.name)`")
            if wal.files.count > WALCopies.most {
                logger.warning("only the first \(WALCopies.most) of \(wal.files.count) WAL files are kept")
            }
            return wal.files.count <= WALCopies.most
        } catch {
            logger.warning("cannot keep the WAL that the leader does not have: \(error)")
            return false
        }
    }

    /// Keeps a data directory that was moved aside.
    ///
    /// - Parameter leader: the history of the server from which the new copy comes; nil if it is not known.
    func keep(diverged old: OldData, past leader: TimelineAncestry?) async {
        let diverged = self.diverged
        // The histories would show no lost transaction.
        let leader = inputs.isForked ? nil : leader
        let size = await blocking { old.size() }
        let twin = await possibleTwin()
        do throws(PostgresError) {
            let (control, wal) = try await blocking { () throws(PostgresError) in
                let control = try ControlFile.read(dataDirectory: old.path)?.data
                guard let leader else { return (control, DivergedWAL?.none) }
                return (control, try DivergedWAL.find(dataDirectory: old.path, leader: leader, twin: twin))
            }
            var transactions: Int?
            if let wal {
                transactions = await countTransactions(wal, in: old.path)
            } else if leader != nil, !inputs.hasDiverged,
                [.inArchiveRecovery, .shutDownInRecovery].contains(control?.state)
            {
                // A standby that only lagged behind, or a copy that never streamed.
                transactions = 0
            }
            let data = DivergedData(
                time: SystemClock.wallTime(), member: setup.settings.name,
                timeline: wal?.history.timeline ?? control?.timeline ?? Timeline(0), fork: wal?.fork, end: wal?.end,
                transactions: transactions, size: size, directory: old)
            try await remove(unfinished: diverged.draft)
            let kept = try await blocking { () throws(PostgresError) in
                try diverged.prepare()
                return try diverged.add(data)
            }
            logger.warning(
                "the old data (\(size >> 20) MB) is kept in \(old.path); \(Self.words(transactions)) committed only there. When you no longer need it: `matriarch diverged remove \(kept.name)`"
            )
        } catch {
            logger.warning(
                "the old data (\(size >> 20) MB) is kept in \(old.path); remove it when you no longer need it: \(old.removal) (\(error))"
            )
        }
    }

    /// Removes the WAL that was kept as links to data which has not been removed after all. PostgreSQL would recycle those files
    /// in place, and pg_rewind would overwrite them.
    func dropLinkedDivergedWAL() async {
        let diverged = self.diverged
        let wal = layout.dataDirectory + "/pg_wal"
        let linked = await blocking {
            ((try? diverged.list()) ?? []).filter { data in
                let place = diverged.wal(of: data)
                return data.directory == nil
                    && ((try? Files.list(place)) ?? []).contains { name in
                        FileIdentity("\(wal)/\(name)").map { $0 == FileIdentity("\(place)/\(name)") } == true
                    }
            }
        }
        if !linked.isEmpty { await remove(kept: linked.map(\.name)) }
    }

    /// The timeline of our data whose number the leader's history may have from another promotion.
    func possibleTwin() async -> Timeline? {
        let state = self.state
        return await blocking {
            let known = state.lines(of: .twin).first.flatMap { Timeline(text: $0) }
            return known ?? state.marker().flatMap { $0.origin == .byHand ? $0.timeline : nil }
        }
    }

    private static func words(_ transactions: Int?) -> String {
        switch transactions {
        case nil: "an unknown number of transactions"
        case 0: "no transaction"
        case 1: "1 transaction"
        case .some(let count): "\(count) transactions"
        }
    }

    /// Nil if it cannot be told.
    private func countTransactions(_ wal: DivergedWAL, in directory: String) async -> Int? {
        do throws(PostgresError) {
            return try await CommittedTransactions.read(
                wal: directory + "/pg_wal", history: wal.history, fork: wal.fork, last: wal.end,
                program: layout.program("pg_waldump"), limit: 0, within: .seconds(60), run: runReading
            ).count
        } catch {
            logger.warning("cannot count the transactions that the leader does not have: \(error)")
            return nil
        }
    }

    // MARK: - What is kept

    func keptData() async -> [KeptData] {
        let diverged = self.diverged
        do throws(PostgresError) {
            return try await blocking { () throws(PostgresError) in try diverged.list() }.map {
                KeptData(name: $0.name, time: $0.time, size: $0.size, transactions: $0.transactions)
            }
        } catch {
            logger.warning("\(error)")
            return []
        }
    }

    func remove(kept names: [String]) async {
        let diverged = self.diverged
        guard let all = try? await blocking({ () throws(PostgresError) in try diverged.list() }) else { return }
        for data in all where names.contains(data.name) {
            if let old = data.directory, await !mayRemove(old) { continue }
            let end = await ChildProcess.run(diverged.removal(of: data), logger: logger)
            if end.isSuccess {
                logger.info("removed the diverged data \(data.name) (\(data.size >> 20) MB)")
            } else {
                logger.warning("cannot remove the diverged data \(data.name): \(end.explanation)")
            }
        }
    }
}
