import AgentConfiguration
import ClusterModel
import HighAvailability
import Logging
import PluginInterfaces
import PostgresControl
import Synchronization
import SystemServices

/// Periodic work that does not depend on the cluster's state.
extension Agent {
    /// Clusters created by release 0.1 let every local user connect as the superuser without a password.
    func warnOfTrust() async {
        let files = PostgresConfigurationFiles(layout: inForce.layout, catalog: nil)
        do throws(PostgresError) {
            let lines = try await files.trustingLines(configured: setup.settings.bootstrap?.pgHBA)
            if let (text, remedy) = ClientAuthentication.complaint(lines, in: files.hbaFile) {
                logger.warning("\(text); \(remedy)")
            }
        } catch {
            logger.warning("\(error)")
        }
    }

    /// Runs the periodic work.
    func keepHouse() async {
        let isInContainer = setup.environment["container"] != nil
        let transience = await blocking { [state, data = inForce.layout.dataDirectory] in
            let mounts = (try? Files.readText("/proc/self/mounts")) ?? ""
            return state.transience(beside: data, mounts: mounts, isInContainer: isInContainer)
        }
        if let transience { logger.warning("\(transience)") }
        async let _ = rotateServerLog()
        await listKeptData()
        while (try? await Task.sleep(for: .seconds(60), tolerance: .seconds(10))) != nil {
            await runner.rememberPlaces()
            // Without a view the other members are not known.
            if status.view != nil, !awaitsReplicationPassword {
                await runner.renewPassfile(for: machine.jobInputs.leader)
            }
            await listKeptData()
            if lockout != nil { await checkAccess() }
            await seekStrayTimeline()
            _ = await rotate(ServerLog.ofGuard(in: setup.settings.stateDirectory))
        }
    }

    /// Every few seconds, because a flood of messages can fill the disk within a minute.
    private func rotateServerLog() async {
        while await nextRound(every: .seconds(4), isNeeded: false) {
            let log = ServerLog(path: runner.logFile, limit: local.log.fileSize, count: local.log.fileCount)
            if await rotate(log) { continue }
            // Each attempt takes what space is left for a moment.
            try? await Task.sleep(for: .seconds(60))
        }
    }

    /// Rotates a log if it is too large. Returns false after a failure, which it reports.
    private func rotate(_ log: ServerLog) async -> Bool {
        let failure = await blocking { () -> String? in
            do throws(AgentError) {
                try log.keepSmall()
                return nil
            } catch {
                return "\(error)"
            }
        }
        if let failure { logger.warning("\(failure)") }
        return failure == nil
    }

    /// Tells the machine which diverged data is kept. It decides what may go.
    private func listKeptData() async {
        if isRemovingKeptData { return }
        let kept = await runner.keptData()
        if !kept.isEmpty { yield(.keptDataListed(kept)) }
    }

    /// Measures the free space on the disks that PostgreSQL writes to. The state machine hears of it once a minute, and at
    /// once when there is little left. The check for outdated programs shares these wake-ups.
    func watchDisks() async {
        repeat {
            guard health.withLock({ !exchange(&$0.isMeasuringSpace, with: true) }) else { continue }
            let directory = inForce.layout.dataDirectory
            let least = inForce.machine.minimumFreeSpace
            let checkPrograms = programCheck()
            startBlocking {
                self.measureSpace(of: directory, least: least)
                checkPrograms()
                self.health.withLock { $0.isMeasuringSpace = false }
            }
        } while await nextRound(isNeeded: health.withLock { $0.spaceTold.isShort })
    }

    /// Blocks.
    private nonisolated func measureSpace(of directory: String, least: UInt64) {
        var spaces = DiskSpace.spaces(of: directory)
        for (index, space) in spaces.enumerated() where space.bytes / 2 < least {
            spaces[index].temporaryBytes = DiskSpace.temporaryBytes(of: directory, onDiskOf: space.path)
        }
        if DiskSpace.free(state.path) == 0 { yield(.stateDirectoryIsFull) }
        if spaces.isEmpty { return }
        let isShort = spaces.contains { $0.bytes < least }
        let now = SystemClock.now()
        let isNews = health.withLock { health in
            health.disks = Dictionary(spaces.map { ($0.path, $0.holdsWAL) }) { $0 || $1 }
            guard isShort || health.spaceTold.isShort || now - health.spaceTold.at >= .seconds(60) else { return false }
            health.spaceTold = (now, isShort)
            return true
        }
        if isNews { yield(.diskMeasured(spaces)) }
    }
}
