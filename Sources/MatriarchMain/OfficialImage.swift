import Glibc
import SystemServices

/// The official image of PostgreSQL keeps its data in the same volume as Matriarch's image, but in another directory.
enum OfficialImage {
    /// Why the agent must not start with the `data_dir` of Matriarch's image; nil if it may. Blocks.
    static func objection(toUsing data: String, environment: [String: String]) -> String? {
        func hasCluster(_ directory: String) -> Bool { access(directory + "/PG_VERSION", F_OK) == 0 }
        guard environment["container"] != nil, data.hasSuffix("/postgresql/pgdata"), !hasCluster(data) else {
            return nil
        }
        let volume = String(data.dropLast("/pgdata".count))
        // Before PostgreSQL 18 its volume is `data`, which may now be mounted one level higher.
        let older = [volume, volume + "/data"]
        let newer = (SystemFiles.names(in: volume) ?? []).sorted(by: >).map { "\(volume)/\($0)/docker" }
        let chosen = environment["PGDATA"].map { [$0] } ?? []
        guard let found = (chosen + older + newer).first(where: hasCluster) else { return nil }
        return "not creating a cluster in data_dir \(data), because \(found) already contains one. To use "
            + "that data, set postgresql.data_dir and PGDATA to its directory, and state_dir to "
            + "another one in a volume (see docs/tasks/containers.md). To start without it, use an empty volume"
    }
}
