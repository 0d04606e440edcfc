import ClusterModel

/// What a store that responds does not let this member do. The rules treat that like any other failure, but the operator needs
/// another remedy than for an unreachable store.
struct StoreRefusals: Hashable, Sendable {
    /// A store may refuse one of these and accept the others.
    enum Request: Hashable, Sendable {
        case session, read, renewal
        case write(CommitPurpose?)
    }

    private struct Refusal: Hashable, Sendable {
        var request: Request
        var text: String
        var lastAt: Instant
    }

    /// A request that is not repeated for so long is no longer needed.
    private static let memory = Duration.seconds(60)
    private var all: [Refusal] = []

    /// The store's words for the first request that it still refuses.
    func text(at now: Instant) -> String? { all.first { now - $0.lastAt < Self.memory }?.text }

    func contains(_ text: String) -> Bool { all.contains { $0.text == text } }

    /// Returns whether that is news.
    mutating func refused(_ request: Request, _ text: String, at now: Instant) -> Bool {
        all.removeAll { now - $0.lastAt >= Self.memory }
        let refusal = Refusal(request: request, text: text, lastAt: now)
        guard let index = all.firstIndex(where: { $0.request == request }) else {
            all.append(refusal)
            return true
        }
        all[index] = refusal
        return false
    }

    /// Returns whether this was the last request that was refused.
    mutating func accepted(_ request: Request, at now: Instant) -> Bool {
        guard all.contains(where: { $0.request == request }) else { return false }
        all.removeAll { $0.request == request }
        return text(at: now) == nil
    }
}

extension HAMachine {
    /// Reports a refusal once, and its end.
    mutating func noteRefusal(in event: StoreEvent) {
        if case .refused(let failure) = event, let (request, error) = result(of: failure), let error {
            guard world.store.refusals.refused(request, error, at: world.now) else { return }
            record("store.refuses", .warning, "the store refuses a request: \(error)")
        } else if let (request, error) = result(of: event), error == nil {
            guard world.store.refusals.accepted(request, at: world.now) else { return }
            record("store.accepts", .action, "the store accepts this member's requests again")
        }
    }

    private func result(of event: StoreEvent) -> (StoreRefusals.Request, error: String?)? {
        switch event {
        case .sessionOpened: (.session, nil)
        case .sessionFailed(_, let why): (.session, why)
        case .view: (.read, nil)
        case .viewFailed(_, let why): (.read, why)
        case .renewed(_, .proven): (.renewal, nil)
        case .renewed(_, .unknown(let why)): (.renewal, why)
        case .committed(let id, let outcome), .exchanged(let id, let outcome, _):
            switch outcome {
            case .committed: (.write(world.store.commits[id]), nil)
            case .notSent(let why), .unknown(let why): (.write(world.store.commits[id]), why)
            // Only a condition has failed.
            case .refused: nil
            }
        default: nil
        }
    }
}
