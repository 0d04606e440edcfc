import AgentConfiguration
import ClusterModel
import Dispatch
import HighAvailability
import Logging
import PostgresControl
import SystemServices

/// Whose records the agent uses.
extension Agent {
    /// Before anything is read from `state_dir`: leaves alone what is there of another cluster.
    static func takeRecords(_ state: StateDirectory, _ setup: AgentSetup, _ logger: Logger) throws(AgentError) {
        guard let former = try state.take(.cluster, of: setup.root) else { return }
        logger.warning(
            "state_dir previously belonged to another cluster (\(former)): its records are kept in \(state.path)/others, and not used"
        )
        // This member has granted nothing in a cluster to which it is new.
        if state.read("grants") == nil { try state.save(GrantRecord()) }
    }

    /// The same for what is known about the data. Returns why that is not possible.
    nonisolated func takeRecordsOfData() async -> AgentError? {
        let directory = setup.settings.postgresql.dataDirectory
        let state = self.state
        let cluster = setup.root
        return await blocking {
            let control = (try? ControlFile.read(dataDirectory: directory)) ?? nil
            do throws(AgentError) {
                try state.take(data: control?.data.systemIdentifier, in: cluster)
                return nil
            } catch {
                return error
            }
        }
    }

    /// Notes whose data there is before anything is recorded about it.
    func noteData(_ identifier: String?) {
        guard let identifier, identifier != notedData else { return }
        notedData = identifier
        let state = self.state
        let cluster = setup.root
        let logger = self.logger
        stateQueue.async {
            do throws(AgentError) {
                try state.note(data: identifier, in: cluster)
            } catch {
                logger.warning("\(error)")
            }
        }
    }
}
