import ClusterModel
import LocalCluster
import PluginInterfaces
import SystemServices

/// A method at its site. Calls the method as the agent does, and checks the rules that hold for every call.
struct Trial: Sendable {
    enum Subject: Sendable {
        case bootstrap(any BootstrapMethod)
        case replica(any ReplicaCreationMethod)
    }

    /// What happens to one of the method's commands.
    enum Disturbance: Sendable {
        /// It exits with status 1 and does nothing, also when it is repeated.
        case failure
        /// It hangs, and the method's task is cancelled.
        case cancellation
    }

    struct Outcome: Sendable {
        /// Nil if the method has returned.
        var failure: PluginFailure?
        var commands: [PluginCommand]
    }

    private enum End: Sendable {
        case returned, overdue
        case threw(PluginFailure)
    }

    let subject: Subject
    let site: MethodSite
    let cancellationTimeout: Duration
    var hasUpstream = true
    var outside = OutsideDirectories()

    /// Calls the method once.
    ///
    /// - Parameter index: the command that is disturbed, see `Transcript.commands`.
    func call(with disturbance: Disturbance? = nil, at index: Int = 0) async throws -> Outcome {
        let transcript = Transcript()
        // True as soon as the method has ended or is to be cancelled.
        let isInTime = OneShot<Bool>()
        let context = try await context(transcript) { number in
            number == index ? disturbance : nil
        } hangs: {
            isInTime.finish(true)
        }
        let end = OneShot<End>()
        let task = Task {
            end.finish(await create(context))
            isInTime.finish(true)
        }
        let wasInTime = await isInTime.value(until: SystemClock.now() + site.timeout, otherwise: false)
        task.cancel()
        let result = await end.value(until: SystemClock.now() + cancellationTimeout, otherwise: .overdue)
        guard wasInTime else {
            throw RuleViolation(.completeness, "it has not ended within the case's timeout of \(site.timeout)")
        }
        var outcome = Outcome(commands: transcript.commands)
        switch result {
        case .returned: break
        case .threw(let failure):
            transcript.note(failure.description, in: "its error")
            outcome.failure = failure
        case .overdue:
            throw RuleViolation(.cancellation, "it has not ended \(cancellationTimeout) after its task was cancelled")
        }
        try checkPasswords(in: transcript)
        if let command = transcript.running.first {
            throw RuleViolation(.cancellation, "it has ended without waiting for `\(command.line)`")
        }
        return outcome
    }

    private func create(_ context: JobContext) async -> End {
        do throws(PluginFailure) {
            switch subject {
            case .bootstrap(let method): try await method.createDataDirectory(context)
            case .replica(let method): try await method.createReplica(context)
            }
            return .returned
        } catch {
            return .threw(error)
        }
    }

    /// - Parameters:
    ///   - disturbance: what happens to the command with an index.
    ///   - hangs: is called when a command has begun to hang.
    private func context(
        _ transcript: Transcript, disturbance: @escaping @Sendable (Int) -> Disturbance?,
        hangs: @escaping @Sendable () -> Void
    ) async throws -> JobContext {
        var context = site.context(upstream: nil)
        switch subject {
        case .bootstrap: context.superuserPasswordFile = try site.write("superuser.password", site.password + "\n")
        case .replica:
            let source = try await site.source()
            context.upstream = hasUpstream ? source.upstream : nil
            context.systemIdentifier = source.systemIdentifier
        }
        context.outside = outside
        context.logger = transcript.logger
        context.progress = { transcript.note($0.step, in: "its progress") }
        let run = context.run
        context.run = { command, onLine in
            let index = transcript.begin(command)
            defer { transcript.end(command) }
            switch index.flatMap(disturbance) {
            case .failure: return .exited(1)
            case .cancellation:
                return await run(PluginCommand("/bin/sh", ["-c", "echo started; exec sleep 3600"])) { _ in hangs() }
            case nil:
                return await run(command) { line in
                    if let onLine { onLine(line) } else { transcript.note(line, in: "the log") }
                }
            }
        }
        return context
    }

    private func checkPasswords(in transcript: Transcript) throws {
        guard let entry = transcript.entries.first(where: { $0.text.contains(site.password) }) else { return }
        let text = entry.text.replacing(site.password, with: "<the password>")
        throw RuleViolation(.passwords, "the password is in \(entry.place): \(text)")
    }
}
