import AgentConfiguration
import ClusterModel
import HighAvailability
import Logging
import PostgresControl
import SystemServices

/// Copies of the leader's logical slots.
extension JobRunner {
    /// Copies the permanent logical slots of the leader, also over older copies: the newer one needs fewer old rows, so it
    /// is known to be complete much sooner. PostgreSQL reads them when it starts, which must not fail because of them.
    func copyLogicalSlots() async {
        let wanted = inputs.slotsToCopy
        guard layout.copiesLogicalSlots, !wanted.isEmpty, let leader = inputs.leader else { return }
        let layout = self.layout
        do throws(PostgresError) {
            let server = RemoteServer(endpoint: try endpoint(leader), layout: layout)
            // Twice, because a slot may move in between.
            var snapshots = try await server.logicalSnapshots(within: .seconds(5))
            let files = try await server.logicalSlotFiles(wanted, within: .seconds(5))
            snapshots += try await server.logicalSnapshots(within: .seconds(5))
            let found = snapshots
            try await blocking { () throws(PostgresError) in
                for snapshot in found { try snapshot.write(dataDirectory: layout.dataDirectory) }
            }
            for file in files {
                let earlier = try await blocking { () throws(PostgresError) in
                    try EarlierWAL(from: file.restartLSN, dataDirectory: layout.dataDirectory)
                }
                do throws(PostgresError) {
                    try await earlier?.fetch(from: server, within: .seconds(15))
                } catch {
                    logger.warning("cannot copy the WAL that the logical slot \(file.name) needs: \(error)")
                }
                let isCopied = try await blocking { () throws(PostgresError) in
                    try file.write(dataDirectory: layout.dataDirectory)
                }
                if isCopied {
                    logger.debug("copied the logical slot \(file.name) from \(leader.name)")
                } else {
                    logger.info(
                        "not copying the logical slot \(file.name) yet: it needs WAL that this member does not have")
                }
            }
        } catch {
            logger.warning("cannot copy the logical slots of \(leader.name): \(error)")
        }
    }

    /// The slots of the leader with these names; nil if it cannot be asked.
    func slots(_ names: [String], of leader: UpstreamTarget) async -> [LeaderSlot]? {
        let directory = layout.dataDirectory
        do throws(PostgresError) {
            let slots = try await RemoteServer(endpoint: endpoint(leader), layout: layout).slots(
                names, within: .seconds(5))
            return try await blocking { () throws(PostgresError) in
                var seen: [LeaderSlot] = []
                for slot in slots {
                    let isHere = try LogicalSlotFile.hasWAL(from: slot.restartLSN, dataDirectory: directory)
                    let earlier = try EarlierWAL(from: slot.restartLSN, dataDirectory: directory)
                    seen.append(LeaderSlot(slot, isWALHere: isHere || earlier != nil))
                }
                return seen
            }
        } catch {
            logger.debug("cannot read the replication slots of \(leader.name): \(error)")
            return nil
        }
    }
}
