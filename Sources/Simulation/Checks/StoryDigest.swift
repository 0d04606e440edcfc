import ClusterModel

/// Sums up what a run shows from outside: the rules that decided, the commits in the store, the promotions and the
/// servers that stopped, each with its virtual time.
///
/// Two versions of the state machine with the same digest for the same seed behave in the same way. Texts and the names
/// of events and effects are left out, so that they may change while the code is reorganized.
package struct StoryDigest {
    /// FNV-1a: short, and the same on every machine.
    package private(set) var value: UInt64 = 0xCBF2_9CE4_8422_2325

    package init() {}

    mutating func note(_ at: Instant, _ node: String, _ what: String, _ value: String = "") {
        mix("\(at.nanoseconds) \(node) \(what) \(value)")
    }

    mutating func note(_ at: Instant, _ node: String, _ change: ClusterChange) {
        for write in change.writes {
            let (key, value) = write.stored
            note(at, node, key, value)
        }
    }

    private mutating func mix(_ text: String) {
        for byte in text.utf8 {
            value ^= UInt64(byte)
            value = value &* 0x0000_0100_0000_01B3
        }
    }
}

extension ClusterWrite {
    /// The key that is written and its value as text, or a dash if the key is deleted.
    fileprivate var stored: (key: String, value: String) {
        switch self {
        case .acquireLeader, .moveLeader: ("leader", "")
        case .releaseLeader: ("leader", "-")
        case .putMember(let member, _), .moveMember(let member, _):
            ("members/\(member.name)", member.storedValue().serialized())
        case .removeMember(let name): ("members/\(name)", "-")
        case .beginInitialize: ("initialize", "")
        case .putInitialize(let identifier): ("initialize", identifier)
        case .removeInitialize: ("initialize", "-")
        case .putConfiguration(let object): ("config", JSONValue.object(object).serialized())
        case .putFailover(let request): ("failover", request?.storedValue().serialized() ?? "-")
        case .putStatus(let status): ("status", status.storedValue().serialized())
        case .putSync(let state): ("sync", state.storedValue().serialized())
        case .removeSync: ("sync", "-")
        case .putHistory(let history): ("history", history.storedValue().serialized())
        case .putPromotions(let records): ("promotions", records.storedValue().serialized())
        case .putFailsafe(let members):
            ("failsafe", members.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }.joined(separator: " "))
        case .putEra(let era): ("era", String(era))
        case .putOther(let key, let value): (key, value.map { String(decoding: $0, as: UTF8.self) } ?? "-")
        case .removeCopy: ("copy", "-")
        case .putRollingRestart(let record): ("restart", record?.storedValue().serialized() ?? "-")
        case .putMigration(let mark): ("migration", mark?.storedValue().serialized() ?? "-")
        }
    }
}
