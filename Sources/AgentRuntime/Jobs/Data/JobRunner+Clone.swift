import AgentConfiguration
import ChildProcesses
import ClusterModel
import ConfigurationTree
import HighAvailability
import Logging
import PluginInterfaces
import PostgresControl
import SystemServices

/// A new copy of another member's data.
extension JobRunner {
    /// Makes a new copy. Without a source, only methods are used that work without one.
    func clone(_ source: UpstreamTarget?, removesOld: Bool) async throws(PostgresError) -> JobEnd {
        try await keepingLogs { () async throws(PostgresError) in try await replaceData(source, removesOld: removesOld)
        }
    }

    private func replaceData(_ source: UpstreamTarget?, removesOld: Bool) async throws(PostgresError) -> JobEnd {
        var failure: CopyFailure
        do throws(PostgresError) {
            switch try await tryMethods(source, removesOld: removesOld) {
            case .success(let control): return .made(control)
            case .failure(let why): failure = why
            }
        } catch {
            failure = CopyFailure(error.description)
        }
        do throws(PostgresError) {
            try await processes.end()
            try await undoCopy(isOurs: true)
        } catch {
            logger.warning("cannot undo the unfinished copy: \(error)")
        }
        // The state machine must know whether there is still data to start.
        failure.isDataGone = try await isDataGone()
        return Task.isCancelled && !failure.isDataGone ? .cancelled : .noCopy(failure)
    }

    /// Tries the replica methods in order.
    private func tryMethods(
        _ source: UpstreamTarget?, removesOld: Bool
    ) async throws(PostgresError) -> Result<ControlData, CopyFailure> {
        try await writePassfile()
        try await processes.end()
        var upstream: Upstream?
        if let source, source.remote?.servers.isEmpty != true { upstream = try await self.upstream(source) }
        // An interrupted copy may have moved the old data aside.
        try await undoCopy()
        let host = await hostLayout()
        var faults: [(method: String, fault: DataFault)] = []
        var configured = inForce.effective.postgresql.createReplicaMethods
        if source?.remote != nil {
            configured = inForce.effective.standbyCluster?.createReplicaMethods ?? ["basebackup"]
        }
        for name in source?.isCopiedDirectly == true ? ["basebackup"] : configured {
            let lack = setup.registry.lack(ofReplicaMethod: name, inForce.effective.postgresql.methods[name])
            let fault: DataFault?
            do {
                guard let method = try setup.replicaMethod(name, inForce.effective) else {
                    faults.append((name, DataFault(text: lack ?? "there is no plugin with this name")))
                    continue
                }
                if upstream == nil, !method.worksWithoutUpstream { continue }
                fault = try await copy(source, upstream, by: name, method, keeping: host, removesOld: removesOld)
            } catch {
                fault = DataFault(text: "\(error)")
            }
            if var fault {
                if let lack { fault.text += " (the name was taken for a command, because \(lack))" }
                if !Task.isCancelled { logger.warning("\(name): \(fault.text)") }
                faults.append((name, fault))
                if Task.isCancelled { break }
                continue
            }
            await restore(host)
            try await files.restoreCopies()
            try await files.markStandby()
            let directory = layout.dataDirectory
            let made = try await blocking { () throws(PostgresError) in
                try UnarchivedWAL.clearQueue(dataDirectory: directory)
                return try ControlFile.readAsData(dataDirectory: directory)
            }
            guard let control = made else {
                return .failure(CopyFailure("\(name): the copy has no control file"))
            }
            state.forgetCopy()
            state.forgetDamage()
            return .success(control)
        }
        if faults.isEmpty {
            return .failure(CopyFailure("no replica method works without a server to copy from"))
        }
        var failure = CopyFailure(faults.map { "\($0.method): \($0.fault.text)" }.joined(separator: "; "))
        // If another method failed for a moment only, it may help the next time.
        failure.isUseless = faults.allSatisfy(\.fault.isForeign)
        failure.lacksRoom = faults.contains(where: \.fault.lacksRoom)
        return .failure(failure)
    }

    /// Whether there is no data that could start.
    private func isDataGone() async throws(PostgresError) -> Bool {
        let directory = DataDirectory(layout.dataDirectory)
        let state = self.state
        return try await blocking { () throws(PostgresError) in
            if state.hasUnfinishedCopy(in: directory) { return true }
            return try [.absent, .empty].contains(directory.state())
        }
    }

    private func upstream(_ source: UpstreamTarget) async throws(PostgresError) -> Upstream {
        let endpoint =
            source.remote == nil ? try endpoint(source) : try await inspect(source, within: .seconds(10)).endpoint
        let target = ConnectionTarget(
            endpoint: endpoint, database: layout.database, login: layout.replication,
            // With the member's own name, a synchronous leader would take the copy for the standby.
            applicationName: "\(setup.settings.name) copy", isReplication: false)
        let passfile = layout.replication.password == nil ? nil : layout.passfile
        return target.backupSource(
            name: source.name, passfile: passfile, isLeader: true, majorVersion: catalog?.majorVersion)
    }

    /// Creates the copy with one method. Returns why it failed: then nothing of it is left, and the old data is in its place
    /// unless it had to be removed.
    private func copy(
        _ source: UpstreamTarget?, _ upstream: Upstream?, by name: String, _ method: any ReplicaCreationMethod,
        keeping host: HostLayout, removesOld: Bool
    ) async throws(PostgresError) -> DataFault? {
        var server: RemoteServer?
        var facts: RemoteServer.Facts?
        if let source, let found = try? await inspect(source, within: .seconds(5)) {
            server = RemoteServer(endpoint: found.endpoint, layout: layout)
            facts = found.facts
        }
        let history = facts?.ancestry
        try await undoCopy()
        let isFast = !inForce.effective.postgresql.basebackup.contains { $0.description == "--checkpoint=spread" }
        let size = await self.size(of: server, isFast: isFast, for: method)
        let site = try await self.site(for: method, size, host)
        if !site.isInPlace { await remove(leftovers: site.outside.map(\.draft) + [site.draft]) }
        var room = CopyRoom.besideOldData
        // What is missing, if the old data has to go first.
        var goesFirst: String?
        if let size, !method.keepsData { room = await self.room(size, site) }
        switch room {
        case .besideOldData: break
        case .none(let missing): return DataFault(text: missing, lacksRoom: true)
        case .afterOldData(let missing):
            if let why = await whyOldDataStays(missing, server, facts, isFast: isFast) {
                return DataFault(text: "\(missing); \(why)", lacksRoom: true)
            }
            goesFirst = missing
        }
        await keepUnarchivedWAL(upTo: history)
        // In these cases the old data is not there any more afterwards.
        if let history, removesOld || goesFirst != nil || method.keepsData {
            let isKept = await keepDivergedWAL(past: history, isLinked: goesFirst != nil, isForced: removesOld)
            if !isKept, !removesOld {
                return DataFault(
                    text: "the old data is kept because the WAL that exists only on this member cannot be saved",
                    lacksRoom: goesFirst != nil)
            }
        }
        let aside = try await makeRoom(site, changesOld: method.keepsData, goesFirst: goesFirst, history)
        logger.info("\(name): copying \(upstream?.name ?? "a backup") to \(site.draft)")
        let reporter = ProgressReporter(total: size?.total, logger: logger, progress)
        let growth = Task { if !method.keepsData { await Self.watchGrowth(of: site.draft, reporter) } }
        defer { growth.cancel() }
        var context = self.context(site.draft, upstream: upstream, passwordFile: nil, reporter: reporter)
        context.outside = site.drafts
        let failure = try await lending(site.draft) { [context] in
            await PluginFailure.of { () async throws(PluginFailure) in try await method.createReplica(context) }
        }
        if let failure {
            try await processes.end()
            try await undoCopy(isOurs: true)
            return DataFault(text: failure.description)
        }
        if let fault = try await fault(
            ofDataIn: site.draft, cluster: inputs.systemIdentifier ?? facts?.systemIdentifier)
        {
            try await undoCopy(isOurs: true)
            if method.keepsData, fault.isForeign {
                // The method has changed the old data itself.
                let old = try await blocking { () throws(PostgresError) -> OldData? in
                    [.absent, .empty].contains(try site.data.state()) ? nil : try site.data.moveAside("diverged")
                }
                if let old { await keep(old, removable: removesOld, past: history) }
            }
            return fault
        }
        do throws(PostgresError) {
            let old = try await finish(site, aside, history)
            if let old { await keep(old, removable: removesOld, past: history) }
            return nil
        } catch {
            try await undoCopy(isOurs: true)
            throw error
        }
    }

    /// Scripts do not tell how far they are, but their copy grows.
    static func watchGrowth(of place: String, _ reporter: ProgressReporter) async {
        var pause: Duration = .seconds(5)
        while (try? await Task.sleep(for: pause, tolerance: .seconds(1))) != nil {
            let began = SystemClock.now()
            reporter.note(size: await blocking { Files.diskUsage(place) })
            pause = max(.seconds(5), (SystemClock.now() - began) * 20)
        }
    }

    /// Puts the copy in its place. Returns the old data.
    private func finish(
        _ site: CopySite, _ aside: OldData?, _ history: TimelineAncestry?
    ) async throws(PostgresError) -> OldData? {
        if let history {
            // A backup may be older than the leader's timeline. Without its history, PostgreSQL would go on along the old one
            // as far as an archive has it.
            try await blocking { () throws(PostgresError) in try history.write(dataDirectory: site.draft) }
        }
        return site.isInPlace ? aside : try await swapIn(site, aside)
    }

    /// Asks for the size of the data, at the price of a checkpoint only if pg_basebackup is to run next anyway.
    private func size(
        of server: RemoteServer?, isFast: Bool, for method: any ReplicaCreationMethod
    ) async -> ClusterSize? {
        guard let server else { return nil }
        if let size = await server.size(within: .seconds(60)) { return size }
        if method.worksWithoutUpstream || method.keepsData { return nil }
        do throws(PostgresError) {
            return try await server.beginBackup(isFast: isFast, within: .seconds(3600))
        } catch {
            logger.warning("cannot find out how large the copy will be: \(error)")
            return nil
        }
    }

    /// Why the old data must not go before there is a copy; nil if it may.
    private func whyOldDataStays(
        _ missing: String, _ server: RemoteServer?, _ facts: RemoteServer.Facts?, isFast: Bool
    ) async -> String? {
        if let why = await judgeOldData(missing, false) { return why }
        guard let server, let facts else { return "the old data is kept until the source server responds" }
        let directory = layout.dataDirectory
        let control = await blocking { (try? ControlFile.readAsData(dataDirectory: directory)) ?? nil }
        if let control, control.systemIdentifier != facts.systemIdentifier {
            return "the old data is kept because it belongs to another cluster (\(control.systemIdentifier))"
        }
        do throws(PostgresError) {
            _ = try await server.beginBackup(isFast: isFast, within: .seconds(3600))
        } catch {
            return "the old data is kept because no backup can be taken: \(error)"
        }
        // That may have taken a while.
        return await judgeOldData(missing, false)
    }

    /// Frees the places to which the method writes, and notes what to undo if the agent is killed.
    ///
    /// - Parameter missing: what is missing, if the old data has to go first.
    /// - Returns: the old data, if it was moved aside.
    private func makeRoom(
        _ site: CopySite, changesOld: Bool, goesFirst missing: String?, _ history: TimelineAncestry?
    ) async throws(PostgresError) -> OldData? {
        let places = state.outsidePlaces()
        let state = self.state
        let (aside, gone) = try await blocking { () throws(PostgresError) -> (OldData?, [OldData]) in
            var copy = UnfinishedCopy()
            copy.drafts = site.outside.map(\.draft) + (site.isInPlace ? [] : [site.draft])
            copy.changed = state.changedData
            var aside: OldData?
            let isEmpty = try [.absent, .empty].contains(site.data.state())
            copy.isChangingOldData = changesOld && !isEmpty
            if !isEmpty, site.needsPlace || missing != nil {
                // It is noted first: an agent that is killed meanwhile must find the data again.
                let planned = site.data.freeAsidePath("diverged")
                copy.aside = planned
                copy.isMovingOldData = true
                try state.save(copy)
                aside = try site.data.moveAside(to: planned)
                copy.isMovingOldData = false
            }
            copy.isInPlace = site.isInPlace && (!changesOld || isEmpty)
            try state.save(copy)
            return (aside, isEmpty || aside != nil ? try DataDirectory.moveAside(leftIn: places, "diverged") : [])
        }
        for old in gone { await keep(old, removable: missing != nil, past: history) }
        guard let missing else { return aside }
        // Much may have changed since the first look, and from here on there is no way back.
        let why = Task.isCancelled ? "the job was cancelled" : await judgeOldData(missing, true)
        if let why {
            try await undoCopy(isOurs: true)
            throw PostgresError(.refused, why)
        }
        try await removeOldData(and: aside)
        return nil
    }

    /// Puts the finished copy in the place of the old data.
    private func swapIn(_ site: CopySite, _ aside: OldData?) async throws(PostgresError) -> OldData? {
        let state = self.state
        let old = try await blocking { () throws(PostgresError) in
            var copy = UnfinishedCopy()
            copy.drafts = site.outside.map(\.draft) + [site.draft]
            copy.filled = site.outside.map(\.directory)
            copy.isInPlace = true
            copy.base = DataDirectory(site.draft).baseIdentity
            copy.changed = state.changedData
            let whole = copy
            return try site.data.swapIn(
                clone: site.draft, outside: site.outside, label: "diverged",
                willMoveAside: { planned throws(PostgresError) in
                    var moving = UnfinishedCopy()
                    moving.drafts = whole.drafts
                    moving.changed = whole.changed
                    moving.aside = planned
                    moving.isMovingOldData = true
                    try state.save(moving)
                },
                willMove: { old throws(PostgresError) in
                    copy.aside = (old ?? aside)?.path
                    try state.save(copy)
                })
        }
        return old ?? aside
    }

    /// Removes what a failed copy has left, and puts the old data back if it was moved aside.
    ///
    /// - Parameter isOurs: whether this job has made it.
    func undoCopy(isOurs: Bool = false) async throws(PostgresError) {
        let state = self.state
        let directory = DataDirectory(layout.dataDirectory).resolved
        guard state.hasCopy else { return }
        // First of all: the disk may be full because of it.
        await remove(
            leftovers: try await blocking { () throws(PostgresError) in
                try state.discardCopy(in: directory, isOurs: isOurs)
            })
        let left = try await blocking { () throws(PostgresError) in
            try state.undoCopy(in: directory, isOurs: isOurs)
        }
        if left.isEmpty { return }
        await remove(leftovers: left)
        try state.forgetLeftovers()
    }

    /// Removes what exists of these.
    func remove(leftovers: [String]) async {
        let leftovers = leftovers.filter(Files.exists)
        if leftovers.isEmpty { return }
        let logger = self.logger
        // Not in this task, which may be cancelled.
        let end = await Task {
            await ChildProcess.run(PluginCommand("rm", ["-rf", "--"] + leftovers), logger: logger)
        }.value
        if !end.isSuccess {
            logger.warning(
                "cannot remove what is left of a copy in \(leftovers.joined(separator: ", ")): \(end.explanation)")
        }
    }
}
