import ClusterModel

/// `synchronized_standby_slots` on this member's server: what was written, and for which slots it is known to be in effect.
///
/// A primary sends a change to the client of a failover slot only after every physical slot in that list has confirmed it.
package struct StandbySlots: Hashable, Sendable {
    /// How far it is known that a listed slot's standby has everything that any client has received.
    private enum Proof: Hashable, Sendable {
        /// A sample has shown the slot in the value. The WAL senders take up the value at the same time as that session.
        case listed
        /// Clients may have received WAL up to here without waiting for the slot.
        case position(LSN)
        case done
    }

    /// The slots that jobs write into PostgreSQL's configuration; nil: the agent does not maintain the parameter.
    package private(set) var written: Set<String>?
    /// Whether this instance knows what the server's configuration says.
    private(set) var isKnown = false
    /// False once the server has turned out to be older than version 17.
    private(set) var isSupported = true
    /// Whether another value is in effect although ours was written, because of `ALTER SYSTEM` for example.
    private(set) var isOverridden = false
    /// When a job has had PostgreSQL reload the value; nil: none has yet.
    private(set) var appliedAt: Instant?
    private var proofs: [String: Proof] = [:]
    /// The last state that was logged.
    private var told: RuleCode?

    /// A slot that does not exist, so clients wait until the value changes.
    static let placeholder = "matriarch_no_standby"

    package init() {}

    /// The value for PostgreSQL's configuration.
    package var text: String? { written?.sorted().joined(separator: ",") }

    /// Whether the standby of this slot has everything that a client has received, and clients wait for it.
    func isProven(_ slot: String) -> Bool { proofs[slot] == .done }

    /// Whether the proof for some listed slot needs more samples.
    var isProving: Bool { !isOverridden && written?.allSatisfy(isProven) == false }

    /// Whether a job has to write the value, because the server does not show it.
    func needsJob(_ sample: PostgresSample) -> Bool { text != nil && text != sample.standbySlots && appliedAt == nil }

    /// An agent that finds a server running takes over its value.
    mutating func adopt(_ sample: PostgresSample) {
        if !isKnown, sample.standbySlots != nil { write(Self.slots(in: sample)) }
    }

    /// The slots in the value that is in effect.
    static func slots(in sample: PostgresSample) -> Set<String> {
        let names = (sample.standbySlots ?? "").split { $0 == "," || $0 == " " }.map(String.init)
        return Set(names.filter(ReplicationSlot.isValid))
    }

    /// A job writes this value.
    mutating func write(_ slots: Set<String>?) {
        isKnown = true
        guard slots != written else { return }
        written = slots
        appliedAt = nil
        proofs = proofs.filter { slots?.contains($0.key) == true }
        if slots == nil { isOverridden = false }
    }

    mutating func applied(at now: Instant) {
        appliedAt = now
    }

    mutating func note(_ sample: PostgresSample) {
        isSupported = sample.standbySlots != nil
        if !isSupported { write(nil) }
        guard let written else { return }
        if sample.standbySlots == text {
            isOverridden = false
        } else if let appliedAt, sample.takenAt - appliedAt > Synchrony.patience {
            isOverridden = true
        }
        if sample.isInRecovery || isOverridden { return proofs = [:] }
        // An older sample may show a value that has been replaced twice since.
        guard sample.standbySlots == text, appliedAt.map({ sample.takenAt >= $0 }) ?? true else { return }
        for slot in sample.slots where slot.isPhysical && written.contains(slot.name) {
            if proofs[slot.name] == .listed { proofs[slot.name] = .position(sample.position) }
            if proofs[slot.name] == nil { proofs[slot.name] = .listed }
            if case .position(let position) = proofs[slot.name], slot.isActive, slot.restartLSN ?? .zero >= position {
                proofs[slot.name] = .done
            }
        }
    }

    /// Whether the log has yet to report this state; nil is the normal one.
    mutating func isNews(_ state: RuleCode?) -> Bool {
        defer { told = state }
        return state != told
    }
}
