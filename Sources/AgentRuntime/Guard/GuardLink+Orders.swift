import ClusterModel
import HighAvailability
import LeaseGuard
import Logging
import Synchronization

/// What the agent tells the guard to enforce, and with which watchdog.
extension GuardLink {
    func arm(_ fence: Fence, _ deadlines: LeaseDeadlines, succeeds: Bool = false, shortens: Bool = false) {
        guard let client else { return }
        let isTaken = client.arm(
            GuardDeadline(
                term: fence, quit: deadlines.quit, kill: deadlines.kill, end: deadlines.end, granted: deadlines.granted),
            succeeds: succeeds, shortens: shortens)
        guard isTaken else {
            // A store that went back may give this member a term that the guard has ended.
            if client.hasEnded(fence) {
                events(.guardEnded(fence))
                events(.guardRefused("the term is over", armed: nil))
            }
            return
        }
        // The guard's rounds depend on the lifetime that it knows.
        state.withLock { state in
            if state.granted != deadlines.granted { state.grantedBefore = state.granted }
            state.granted = deadlines.granted
        }
    }

    func endTerm() {
        state.withLock { $0.isEnforcing = false }
        guard let client else { return }
        client.endTerm()
        // A start that hangs before it reaches the guard must not hold up the release of the leader key.
        Task {
            try? await Task.sleep(for: .milliseconds(100))
            guard let status = try? await client.status(), status.acceptsNoWrites, status.postmaster == nil,
                let ended = status.endedTerm
            else { return }
            events(.guardIdle(ended))
        }
    }

    /// Sends postures in the order in which they were decided.
    func posture(_ posture: GuardPosture, term: Fence?, grace: Duration) {
        guard let client else { return }
        if posture == .stopping { client.freeze() }
        order.yield(Order(client: client, posture: posture, term: term, grace: grace))
    }

    func tellPostures() async {
        for await order in orders where order.client === client {
            await tell(order.posture, client: order.client, term: order.term, grace: order.grace)
        }
    }

    private func tell(_ posture: GuardPosture, client: GuardClient, term: Fence?, grace: Duration) async {
        do throws(GuardError) {
            switch posture {
            case .replica:
                enforce(false)
                try await client.setMode(.replica)
            case .primary:
                let status = try await client.setMode(.primary, term: term)
                if status.isEnforced, status.postmaster != nil { enforce(true) }
            case .failsafe:
                let status = try await client.setMode(.failsafe, term: term)
                if status.isEnforced, status.postmaster != nil { enforce(true) }
            case .stopping: try await client.setMode(.stopping, term: term)
            case .paused:
                enforce(false)
                try await client.setMode(.paused)
            case .resumed: try await client.setMode(.resumed, term: term, grace: grace)
            }
            events(.postureTaken(posture))
        } catch {
            if client.isAlive { events(.postureRefused(posture, error.message)) }
        }
    }

    // MARK: - Watchdog

    func setWatchdog(_ order: WatchdogOrder) {
        state.withLock { $0.watchdog = order }
    }

    /// The settings have changed.
    func use(_ order: WatchdogOrder) async {
        setWatchdog(order)
        guard let client else { return }
        do throws(GuardError) {
            try await tellWatchdog(client)
        } catch {
            // The next connection begins with it.
            logger.warning("\(error)")
            client.close()
        }
    }

    func tellWatchdog(_ client: GuardClient) async throws(GuardError) {
        let order = state.withLock { $0.watchdog }
        do throws(GuardError) {
            noteWatchdog(
                try await client.useWatchdog(
                    order.deviceInUse, timeout: order.timeout, isRequired: order.isRequired))
        } catch {
            guard error.code == .refused else { throw error }
            // A guard of an older release does not know the request.
            noteWatchdog(order.deviceInUse.isEmpty ? nil : "the guard rejected it: \(error.message)")
        }
    }

    func noteWatchdog(_ failure: String?) {
        let (isNews, isRequired) = state.withLock { state in
            defer { state.watchdogFailure = failure }
            return (state.watchdogFailure != failure, state.watchdog.isRequired)
        }
        guard isNews else { return }
        if let failure { logger.log(level: isRequired ? .warning : .info, "the watchdog is not used: \(failure)") }
        events(.watchdogChecked(failure))
    }

    /// The guard updates its round often enough to detect a stop only while a running primary has a deadline.
    func enforce(_ isEnforcing: Bool) {
        let watch = state.withLock { state in
            state.isEnforcing = isEnforcing
            state.stall = nil
            return state.watch
        }
        if isEnforcing { watch?.lookNow() }
    }
}
