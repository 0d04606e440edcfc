import ClusterModel
import ClusterReports
import HighAvailability

/// The answer to `GET /restore`.
struct RestoreStatus: Sendable {
    /// The cluster's newest restore; nil if it has had none.
    var record: RestoreRecord?
    /// Whether a promotion has overtaken the reserved timeline, so that the data must be sealed with a new one.
    var isStale: Bool
    /// What the member that was asked is doing for the cut-over, in words.
    var step: String?
}

/// The requests of an in-place restore. Each of them can be repeated.
extension ClusterAccess {
    /// Reserves a timeline for the data that is recovered on a member.
    ///
    /// - Parameters:
    ///   - above: the highest timeline in the archive and on that member's disks.
    ///   - target: what the cluster is restored to, in words.
    func reserveRestore(id: String, on member: ClusterReport.Member, above: Timeline, target: String?) async throws
        -> RestoreRecord
    {
        var body: JSONObject = ["action": "reserve", "id": .string(id), "above": .integer(Int64(above.number))]
        body["target"] = target.map(JSONValue.string)
        return try await changeRestore("POST", [member], path: "/restore", body: .object(body))
    }

    /// Starts the cut-over. The agents finish it, and ``restoreStatus(of:)`` shows how far they are.
    @discardableResult
    func cutOverRestore(id: String, on member: ClusterReport.Member) async throws -> RestoreRecord {
        try await changeRestore("POST", [member], path: "/restore", body: ["action": "cut_over", "id": .string(id)])
    }

    /// Cancels a restore through the first of these members that responds. Once this has returned, it cannot be committed.
    @discardableResult
    func cancelRestore(id: String, via members: [ClusterReport.Member]) async throws -> RestoreRecord {
        try await changeRestore("DELETE", members, path: "/restore?id=\(id)", body: nil)
    }

    func restoreStatus(of members: [ClusterReport.Member]) async throws -> RestoreStatus {
        let document = try await askRestore("GET", members, path: "/restore", body: nil)
        // Another agent takes the path for a health check.
        guard let isStale = document["stale"]?.bool else { throw Self.unsupported }
        return RestoreStatus(
            record: RestoreRecord(json: document["restore"]), isStale: isStale, step: document["step"]?.string)
    }

    private static let unsupported = CommandFailure(
        "the member runs Patroni, which cannot restore in place: run Matriarch on all members first")

    private func changeRestore(_ method: String, _ members: [ClusterReport.Member], path: String, body: JSONValue?)
        async throws -> RestoreRecord
    {
        let document = try await askRestore(method, members, path: path, body: body)
        guard let record = RestoreRecord(json: document) else { throw Self.unsupported }
        return record
    }

    private func askRestore(_ method: String, _ members: [ClusterReport.Member], path: String, body: JSONValue?)
        async throws -> JSONValue
    {
        let answer = try await first(method, of: members, path: path, body: body, within: .seconds(35))
        if answer.status == 501 { throw Self.unsupported }
        guard answer.status == 200, let document = answer.json else { throw CommandFailure(answer.message) }
        return document
    }
}
