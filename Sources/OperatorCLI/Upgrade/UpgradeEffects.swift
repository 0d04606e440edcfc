import AgentConfiguration
import ClusterModel
import PostgresControl

/// What pg_upgrade does not carry over, at both ends of logical replication. The operator reads this before the question.
struct UpgradeEffects: Sendable {
    struct Slot: Sendable {
        var name: String
        var database: String
        var plugin: String
        var isInvalid: Bool
        /// Whether it has no client, and has not confirmed all WAL.
        var isBehind: Bool
    }

    /// `position`: up to where it has applied the publisher's WAL.
    var subscriptions: [(name: String, database: String, position: String?)]
    var slots: [Slot]

    /// Its result is the argument of ``init(_:)``. It works with all versions.
    static let query = """
        SELECT jsonb_build_object(
          'subscriptions', (SELECT jsonb_agg(
              jsonb_build_object('name', subname, 'database', datname, 'position', coalesce(remote_lsn, '0/0')) ORDER BY subname)
            FROM pg_subscription s JOIN pg_database b ON b.oid = subdbid
              LEFT JOIN pg_replication_origin_status ON external_id = 'pg_' || s.oid),
          'slots', (SELECT jsonb_agg(to_jsonb(s) || jsonb_build_object('behind', NOT active AND NOT pg_is_in_recovery()
              AND confirmed_flush_lsn < CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_lsn() END) ORDER BY slot_name)
            FROM pg_replication_slots s WHERE slot_type = 'logical' AND NOT temporary))
        """

    init(_ json: JSONValue?) {
        subscriptions = (json?["subscriptions"]?.array ?? []).map {
            ($0["name"]?.string ?? "", $0["database"]?.string ?? "", $0["position"]?.string)
        }
        slots = (json?["slots"]?.array ?? []).map {
            Slot(
                name: $0["slot_name"]?.string ?? "", database: $0["database"]?.string ?? "",
                plugin: $0["plugin"]?.string ?? "",
                isInvalid: $0["wal_status"]?.string == "lost" || $0["invalidation_reason"]?.string != nil,
                isBehind: $0["behind"]?.bool ?? false)
        }
    }

    /// Why pg_upgrade would refuse the slots of a running primary if it were stopped now.
    func obstacles(from version: Int) -> [String] {
        slots.filter { version >= 17 && $0.isInvalid }.map {
            "the logical slot \($0.name) is invalid, which pg_upgrade refuses: drop it"
        }
    }

    /// Why it might. A slot can be behind although the WAL has no change for it.
    func warnings(from version: Int) -> [String] {
        slots.filter { version >= 17 && $0.isBehind && !$0.isInvalid }.map {
            "the logical slot \($0.name) has no client and is behind. If it has unconsumed changes, the upgrade is refused: start its client, or drop it"
        }
    }

    /// - Parameter version: the old major version.
    func losses(from version: Int) -> [String] {
        var lines: [String] = []
        if version < 17 {
            lines += subscriptions.map {
                "The subscription \($0.name) in the database \($0.database) is disabled, and loses its tables and its position. DO NOT "
                    + "ENABLE IT: it would discard the publisher's changes. After the upgrade, run ALTER SUBSCRIPTION ... SET (slot_name "
                    + "= NONE) and drop it. Create it again with its options and WITH (enabled = false, create_slot = false, copy_data = "
                    + "false, slot_name = the same slot). Then run SELECT pg_replication_origin_advance('pg_' || oid, "
                    + "\($0.position.map(Quoting.literal) ?? "the position that `upgrade run` prints")) FROM pg_subscription WHERE "
                    + "subname = \(Quoting.literal($0.name)) AND subdbid = (SELECT oid FROM pg_database WHERE datname = "
                    + "current_database()), and enable it."
            }
            lines += slots.map {
                "The logical slot \($0.name) in the database \($0.database) is lost. Let its client consume all changes before the "
                    + "upgrade, and create the slot again before any client writes to the new cluster. Otherwise resynchronize its client."
            }
        }
        return lines + [
            "Existing backups cannot be recovered beyond the upgrade. Standby clusters and other physical replicas that are not "
                + "members must be created again."
        ]
    }

    /// pg_upgrade copies their rows. But the first start is a recovery, because it has to begin a timeline of its own.
    static let unloggedTables =
        "Unlogged tables become empty, as after a failover. To keep the rows of one, run `ALTER TABLE ... SET LOGGED` before the upgrade."

    static func halvedLocks(_ value: Int32) -> String {
        "\(ControlledParameters.locks) is \(value), which allows as many locks as \(value / 2) did before PostgreSQL "
            + "\(ControlledParameters.locksDoubledIn)"
    }

    static func doublingLocks(_ value: Int32) -> String {
        "run `matriarch edit-config -p \(ControlledParameters.locks)=\(2 * Int64(value))`, then restart the members"
    }

    func show(_ upgrade: MajorUpgrade) {
        var lines = losses(from: upgrade.old.version)
        if upgrade.hasUnloggedTables { lines.insert(Self.unloggedTables, at: 0) }
        if upgrade.halvesLocks, let locks = HostLook.ownLocks(upgrade.host.settings) {
            lines.append("In the new version, \(Self.halvedLocks(locks)). To keep them, \(Self.doublingLocks(locks)).")
        }
        CommandEnvironment.current.show("What is lost in the upgrade:", lines)
    }
}
