package import ClusterModel

/// This member's part in the choice of the next leader, until it claims the leader key. From there on it is a matter of the
/// ``Lease``.
package struct Election: Hashable, Sendable {
    package enum Phase: HighAvailability.Phase {
        /// A member leads, and nothing suggests that it has failed.
        case idle
        /// The leader may be gone. This member confirms its session and learns the positions of the others before the key
        /// expires.
        case preparing(since: Instant)
        /// The leader key is free, and the members compare their positions.
        case comparing(Vacancy)
        /// This member has won, and asks the others to give the last leader no more grants in failsafe mode.
        case canvassing(Vacancy, Canvass)

        package enum Name: String, CaseIterable, Sendable {
            case idle, preparing, comparing, canvassing
        }

        static let subject = "the election"
        static let transitions: [Name: [Name]] = [
            .idle: [.preparing, .comparing],
            .preparing: [.comparing, .idle],
            .comparing: [.canvassing, .idle],
            .canvassing: [.comparing, .idle],
        ]

        package var name: Name {
            switch self {
            case .idle: .idle
            case .preparing: .preparing
            case .comparing: .comparing
            case .canvassing: .canvassing
            }
        }
    }

    package private(set) var phase = Phase.idle
    /// The leader's choice of this member as its successor. It holds through all phases, because the store may show the free
    /// key before the leader reports it.
    var candidacy: Candidacy?
    /// A leader with a resumed session makes this check too, without an election.
    var directStart: DirectStartCheck?
    /// A phase change that the table of legal transitions does not allow; nil if there was none.
    private(set) var illegalTransition: String?

    package init() {}

    private mutating func enter(_ next: Phase) {
        illegalTransition = illegalTransition ?? phase.objection(to: next)
        phase = next
    }

    mutating func forgetIllegalTransition() {
        illegalTransition = nil
    }

    package var isUnderWay: Bool { phase.name != .idle }

    var vacancy: Vacancy? {
        switch phase {
        case .idle, .preparing: nil
        case .comparing(let vacancy), .canvassing(let vacancy, _): vacancy
        }
    }

    var canvass: Canvass? {
        if case .canvassing(_, let canvass) = phase { canvass } else { nil }
    }

    /// When the leader key was first seen free, or else when the leader was suspected.
    var began: Instant? {
        if case .preparing(let since) = phase { since } else { vacancy?.since }
    }

    /// When the other members were last asked for their positions.
    var askedAt: Instant? { vacancy?.askedAt ?? began }

    mutating func prepare(at now: Instant) {
        enter(.preparing(since: now))
    }

    mutating func compare(at now: Instant) {
        enter(.comparing(Vacancy(since: now)))
        directStart = nil
    }

    mutating func editVacancy(_ edit: (inout Vacancy) -> Void) {
        guard var vacancy else { return }
        edit(&vacancy)
        enter(canvass.map { .canvassing(vacancy, $0) } ?? .comparing(vacancy))
    }

    /// Begins, changes or, with nil, ends the canvass.
    mutating func setCanvass(_ canvass: Canvass?) {
        guard let vacancy else { return }
        enter(canvass.map { .canvassing(vacancy, $0) } ?? .comparing(vacancy))
    }

    mutating func end() {
        enter(.idle)
    }
}

/// A period in which the leader key is free.
package struct Vacancy: Hashable, Sendable {
    /// A member's key, as far as it shows that another agent has to be asked.
    struct Addressee: Hashable, Sendable {
        let name: String
        let apiURL: String
        let session: SessionID?
    }

    /// How long the answers to one question count. Members do not report their positions by themselves. This is longer than
    /// any wait for the answers.
    static let answersLast: Duration = .seconds(5)
    /// How often in a row the question is repeated because members have joined.
    static let mostRepeats = 3

    /// When this member first saw that.
    let since: Instant
    /// When the other members were last asked for their positions. Earlier answers do not count.
    private(set) var askedAt: Instant
    /// The members that had a key then; nil before the first question.
    private var asked: Set<Addressee>?
    /// How many questions in a row were the first for some member.
    private(set) var repeats = 0
    /// When the members were last asked, and their keys read, because the answers were outdated.
    private(set) var refreshedAt: Instant = .distantPast
    /// Since when this member has let a better one go first.
    var yieldingSince: Instant?

    init(since: Instant) {
        self.since = since
        askedAt = since
    }

    func isOutdated(at now: Instant) -> Bool { now - askedAt >= Self.answersLast }

    /// The members that have joined, moved or restarted since the last question.
    func unasked(among members: [Addressee]) -> [Addressee] { members.filter { asked?.contains($0) == false } }

    mutating func ask(_ members: [Addressee], at now: Instant) {
        if isOutdated(at: now) { refreshedAt = now }
        repeats = isOutdated(at: now) || unasked(among: members).isEmpty ? 0 : repeats + 1
        asked = Set(members)
        askedAt = now
    }

    /// When the others are asked again, if this member is waiting for one of them. The interval grows.
    var askAgainAt: Instant { askedAt + min(.seconds(1), max(.milliseconds(500), (askedAt - since) / 4)) }
}
