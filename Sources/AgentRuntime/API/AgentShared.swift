package import HighAvailability
import Synchronization

/// What other threads can use: the latest status, and requests that wait for an answer.
package final class AgentShared: Sendable {
    private struct State {
        var status: AgentStatus
        var watchers: [UInt64: AsyncStream<Void>.Continuation] = [:]
        var waiting: [RequestID: CheckedContinuation<OperatorAnswer, Never>] = [:]
        var grants: [RequestID: CheckedContinuation<GrantAnswer, Never>] = [:]
        var copies: [RequestID: CheckedContinuation<String?, Never>] = [:]
        var last: UInt64 = 0
        var isClosed = false
    }

    private let state: Mutex<State>

    init(_ status: AgentStatus) {
        state = Mutex(State(status: status))
    }

    /// The latest status, without waiting.
    package var status: AgentStatus { state.withLock { $0.status } }

    func publish(_ status: AgentStatus, isNews: Bool) {
        let watchers = state.withLock { state in
            state.status = status
            return isNews ? Array(state.watchers.values) : []
        }
        for watcher in watchers { watcher.yield() }
    }

    /// A signal for each change of the status.
    package func changes() -> AsyncStream<Void> {
        let (stream, continuation) = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
        let id = state.withLock { state in
            state.last += 1
            state.watchers[state.last] = continuation
            return state.last
        }
        continuation.onTermination = { [weak self] _ in
            _ = self?.state.withLock { $0.watchers.removeValue(forKey: id) }
        }
        return stream
    }

    /// Sends a request to the machine and waits for its answer.
    func ask(_ send: (RequestID) -> Void) async -> OperatorAnswer {
        await wait(send, orWhenClosed: OperatorAnswer(.unavailable, "the agent is shutting down")) {
            $0.waiting[$1] = $2
        }
    }

    /// Sends another leader's failsafe request to the machine and waits for its answer.
    func askGrant(_ send: (RequestID) -> Void) async -> GrantAnswer {
        await wait(send, orWhenClosed: .refused("The agent is shutting down")) { $0.grants[$1] = $2 }
    }

    /// Asks the machine whether the old data may go before there is a copy. Returns why not.
    func askAboutOldData(_ send: (RequestID) -> Void) async -> String? {
        await wait(send, orWhenClosed: "the old data is kept because the agent is shutting down") { $0.copies[$1] = $2 }
    }

    private func wait<Answer: Sendable>(
        _ send: (RequestID) -> Void, orWhenClosed refusal: Answer,
        keep: (inout State, RequestID, CheckedContinuation<Answer, Never>) -> Void
    ) async -> Answer {
        await withCheckedContinuation { waiter in
            let id = state.withLock { state -> RequestID? in
                if state.isClosed { return nil }
                state.last += 1
                let id = RequestID(state.last)
                keep(&state, id, waiter)
                return id
            }
            if let id {
                send(id)
            } else {
                waiter.resume(returning: refusal)
            }
        }
    }

    func answer(_ id: RequestID, _ answer: OperatorAnswer) {
        let waiter = state.withLock { $0.waiting.removeValue(forKey: id) }
        waiter?.resume(returning: answer)
    }

    func answer(_ id: RequestID, _ answer: GrantAnswer) {
        let waiter = state.withLock { $0.grants.removeValue(forKey: id) }
        waiter?.resume(returning: answer)
    }

    func answerCopy(_ id: RequestID, refusal: String?) {
        let waiter = state.withLock { $0.copies.removeValue(forKey: id) }
        waiter?.resume(returning: refusal)
    }

    /// Called when the agent ends: answers all waiting requests.
    func close() {
        let (waiting, grants, copies, watchers) = state.withLock { state in
            defer {
                state.waiting = [:]
                state.grants = [:]
                state.copies = [:]
                state.watchers = [:]
                state.isClosed = true
            }
            return (
                Array(state.waiting.values), Array(state.grants.values), Array(state.copies.values),
                Array(state.watchers.values)
            )
        }
        for waiter in waiting { waiter.resume(returning: OperatorAnswer(.unavailable, "the agent is shutting down")) }
        for waiter in grants { waiter.resume(returning: .refused("The agent is shutting down")) }
        for waiter in copies { waiter.resume(returning: "the old data is kept because the agent is shutting down") }
        for watcher in watchers { watcher.finish() }
    }
}
