import AgentConfiguration
import ClusterModel
import ConfigurationTree
import HighAvailability
import Logging
import PluginInterfaces
import PostgresControl

/// The operator's own check, `health_check`.
extension Agent {
    /// Ends the check that runs, and starts the configured one, which tells the machine of each result.
    func restartOwnCheck() {
        ownCheck?.cancel()
        // Not from `local`, which changes before the machine has heard of the reload.
        let settings = inForce.effective.local.healthCheck
        guard let method = settings.method, exit == nil else { return }
        do throws(ConfigurationComplaints) {
            let runner = ownCheckRunner(try setup.registry.makeHealthCheck(method, in: settings.node))
            ownCheck = Task { await runner.run() }
        } catch {
            // The start and each reload have validated it, so only a plugin that changes its answer gets here.
            logger.error("cannot run the health check: \(error)")
        }
    }

    private func ownCheckRunner(_ check: any HealthCheck) -> OwnCheckRunner {
        let post = self.yield
        return OwnCheckRunner(
            check: check, scope: local.scope, memberName: local.name, dataDirectory: inForce.layout.dataDirectory,
            logger: logger, situation: { await self.ownCheckSituation },
            report: { failure, beganAt in post(.ownCheckEnded(failure: failure, beganAt: beganAt)) })
    }

    private var ownCheckSituation: OwnCheckRunner.Situation {
        let settings = inForce.effective.local.healthCheck
        return OwnCheckRunner.Situation(
            interval: settings.interval, timeout: settings.timeout, role: machine.duties.ownCheckRole,
            environment: inForce.childEnvironment)
    }
}
