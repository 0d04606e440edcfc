import ClusterStore
import Dispatch
import HighAvailability
import Logging
import PluginInterfaces

/// What the store's plugin needs to choose among its servers.
extension Agent {
    func tellStoreOfLease() {
        let isExpected = machine.expectsLease
        guard current.expectsLease != isExpected else { return }
        current.expectsLease = isExpected
        current.store.expectLease(isExpected)
    }

    /// Keeps the file equal to what the current store has discovered. So another store, or other hosts, remove it.
    func saveDiscoveredServers() {
        let servers = current.store.discoveredServers
        guard servers != savedServers else { return }
        savedServers = servers
        stateQueue.async { [state, logger] in
            guard let servers else { return state.remove(ClusterStore.serversFile) }
            do throws(AgentError) {
                try state.write(ClusterStore.serversFile, servers)
            } catch {
                logger.warning(
                    "cannot save the store's servers, so a restart will use only the configured ones: \(error)")
            }
        }
    }
}
