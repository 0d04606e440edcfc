import AgentConfiguration
import ClusterModel
import HighAvailability
import Logging
import PluginInterfaces

/// Each run of `hold_clients` is followed by one of `release_clients`, and no two of them overlap.
struct ClientHold {
    fileprivate struct Hold {
        /// Has the hooks that were configured when the hold began.
        var runner: JobRunner
        /// Ends with the reason why the hook has failed.
        var hook: Task<String?, Never>
        var timer: Task<Void, Never>
    }

    fileprivate var current: Hold?
    fileprivate(set) var release: Task<Void, Never>?
}

extension Agent {
    /// Returns why the hook has failed. It may have held some clients all the same.
    func holdClients() async -> String? {
        guard inForce.effective.postgresql.holdClients.line != nil else { return nil }
        let hold = clientHold.current ?? beginHold()
        clientHold.current = hold
        return await withTaskCancellationHandler {
            await hold.hook.value
        } onCancel: {
            hold.hook.cancel()
        }
    }

    private func beginHold() -> ClientHold.Hold {
        let runner = self.runner
        let settings = runner.inForce.effective.postgresql
        let hook = Task { [previous = clientHold.release] () -> String? in
            // A release that still runs would only delay the work, and the next one makes up for it.
            previous?.cancel()
            await previous?.value
            let (end, output) = await runner.ask(settings.holdClients, "hold_clients")
            return end.isSuccess ? nil : "hold_clients \(end.explanation)\(output)"
        }
        let timer = Task {
            _ = await hook.value
            try? await Task.sleep(for: settings.releaseClientsAfter)
            if Task.isCancelled { return }
            logger.warning(
                "releasing the clients although this cluster has no primary for them: release_clients_after has passed")
            releaseClients(to: nil)
        }
        return ClientHold.Hold(runner: runner, hook: hook, timer: timer)
    }

    func releaseClientsIfDue() {
        if clientHold.current != nil, let primary = machine.duties.primaryForClients { releaseClients(to: primary) }
    }

    func releaseClients(to primary: String?) {
        guard let hold = clientHold.current.take() else { return }
        hold.timer.cancel()
        hold.hook.cancel()
        clientHold.release = Task {
            _ = await hold.hook.value
            let hook = hold.runner.inForce.effective.postgresql.releaseClients
            _ = await hold.runner.ask(hook, "release_clients", ["primary": primary.map(JSONValue.string) ?? .null])
        }
    }
}
