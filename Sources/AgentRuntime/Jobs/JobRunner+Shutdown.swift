import ClusterModel
import HighAvailability
import Logging
import PluginInterfaces
import PostgresControl
import SystemServices

/// A shutdown that does not get on.
extension JobRunner {
    /// How long no process of a server that shuts down may do anything. The checkpoint may have to wait for a slow disk.
    private static let longestStandstill: Duration = .seconds(120)

    /// Reports the server's WAL senders, and returns them. During the shutdown it cannot be asked any more.
    func announceShutdown() async -> [PostgresSample.Sender] {
        guard case .success(let sample)? = await monitor?.sample(within: .milliseconds(500)) else { return [] }
        shutdownWaits(ShutdownWait(.begins(sample.position), senders: sample.senders))
        return sample.senders
    }

    /// Reports whenever the shutdown waits for WAL senders. Runs until the server has ended, or until cancelled.
    ///
    /// - Parameter known: what ``announceShutdown()`` has returned.
    func watch(_ known: [PostgresSample.Sender], of process: RunningPostmaster) async {
        let children = await blocking { ServerChildren(of: process.processID) }
        let directory = layout.dataDirectory
        var current: (stage: ShutdownWait.Stage, since: Instant)?
        while (try? await Task.sleep(for: .milliseconds(25), tolerance: .milliseconds(5))) != nil, process.isRunning {
            guard let pids = await blocking({ children.lastSenders() }), !pids.isEmpty else { continue }
            let stage: ShutdownWait.Stage
            switch try? await ControlFile.load(dataDirectory: directory)?.data.state {
            case .inProduction?, .inArchiveRecovery?: stage = .beforeCheckpoint
            case .shutDown?, .shutDownInRecovery?: stage = .afterCheckpoint
            default: continue
            }
            let since = current.flatMap { $0.stage == stage ? $0.since : nil } ?? SystemClock.now()
            current = (stage, since)
            let senders = pids.map { pid in
                var sender = known.first { $0.pid == pid } ?? PostgresSample.Sender(applicationName: "")
                sender.pid = pid
                return sender
            }
            shutdownWaits(ShutdownWait(stage, lasted: SystemClock.now() - since, senders: senders))
        }
    }

    /// Reports the sessions and workers that do not exit. Runs until there are none, or until cancelled.
    func watchWorkers(of process: RunningPostmaster) async {
        let children = await blocking { ServerChildren(of: process.processID) }
        let began = SystemClock.now()
        var seen: [Int32: (worker: ServerChildren.Worker, activeAt: Instant)] = [:]
        while (try? await Task.sleep(for: .seconds(1), tolerance: .milliseconds(100))) != nil, process.isRunning {
            let workers = await blocking { children.workers() }
            if workers.isEmpty { return }
            let now = SystemClock.now()
            let holdouts = workers.map { worker in
                let activeAt =
                    seen[worker.pid].flatMap { worker.hasRested(since: $0.worker) ? $0.activeAt : nil } ?? now
                seen[worker.pid] = (worker, activeAt)
                return ShutdownWait.Holdout(pid: worker.pid, title: worker.title.printable, idleFor: now - activeAt)
            }
            shutdownWaits(ShutdownWait(.sessions(holdouts), lasted: now - began, senders: []))
        }
    }

    /// Ends a server whose fast shutdown stands still, as on a disk that does not answer. Runs until the server has ended, or
    /// until cancelled.
    func endStandstill(of process: RunningPostmaster) async {
        var last: RecoveryProgress?
        var movedAt = SystemClock.now()
        while (try? await Task.sleep(for: .seconds(5), tolerance: .seconds(1))) != nil, process.isRunning {
            let now = await blocking { RecoveryProgress.read(postmaster: process.processID) }
            if now != last {
                last = now
                movedAt = SystemClock.now()
            }
            guard SystemClock.now() - movedAt >= Self.longestStandstill else { continue }
            logger.warning(
                "no PostgreSQL process has made progress for \(Self.longestStandstill) during the shutdown: stopping it immediately"
            )
            return link.stop(.immediate)
        }
    }
}
