package import ClusterModel

/// A member's part in a store migration, without secrets: the body of `GET /store/migration`.
package struct MigrationReport: Sendable {
    /// The migration that it carries out as the leader, and its step.
    package let running: String?
    package let step: String?
    /// The last migration with which it has moved.
    package let moved: String?
    package let leader: String?
    /// The key `migration` in the store that it uses.
    package let mark: MigrationMark.State?
    package let markID: String?

    package init?(_ json: JSONValue?) {
        guard let json = json?.object else { return nil }
        running = json["running"]?.string
        step = json["step"]?.string
        moved = json["moved"]?.string
        leader = json["leader"]?.string
        markID = json["mark_id"]?.string
        mark = json["mark"]?.string.map { MigrationMark.State(rawValue: $0) ?? .unreadable }
    }

    package static func document(_ status: AgentStatus) -> JSONObject {
        let migration = status.storeMigration
        func text(_ text: String?) -> JSONValue { text.map(JSONValue.string) ?? .null }
        return [
            "name": .string(status.name), "scope": .string(status.scope), "prepared": text(migration.prepared),
            "moved": text(migration.movedTo), "running": text(migration.running), "step": text(migration.step),
            "left_behind": text(migration.movedAway), "leader": text(status.view?.leader?.name),
            "mark": text(status.view?.migration?.state.rawValue), "mark_id": text(status.view?.migration?.id),
            "term": text(status.term?.description),
        ]
    }
}
