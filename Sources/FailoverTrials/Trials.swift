import ClusterModel
import HighAvailability
import SystemServices

/// One round of trials of what only a failover, a rewind, a new copy, a restore or a renewal uses.
///
/// The agent and `matriarch doctor` make the same trials. A trial changes nothing and runs none of a site's scripts. Each has a
/// timeout, and its failure does not affect the others.
package struct Trials: Sendable {
    let subject: TrialSubject
    package private(set) var memory: TrialMemory
    /// See ``TrialSubject/admission``.
    package private(set) var admission: Int?
    /// What the leader has reported in this round, if that is another member.
    var leader: MemberDetails?

    /// For one request to another host.
    static let patience = Duration.seconds(5)
    /// For a program, and for the files of one trial.
    static let hostPatience = Duration.seconds(30)

    /// Makes the trials that are due. With an empty memory, all are.
    package static func run(_ subject: TrialSubject, _ memory: TrialMemory) async -> Trials {
        var trials = Trials(subject: subject, memory: memory)
        trials.memory.beginRound()
        trials.admission = await blocking(within: hostPatience) { subject.admission } ?? nil
        await trials.tryMembers()
        await trials.tryPrograms()
        await trials.tryServer()
        await trials.tryArchive()
        await trials.tryStoreCertificates()
        await trials.look(at: "the scripts") { $0.failedScripts }
        await trials.look(at: "the libraries") { $0.missingLibraries + $0.refusedPlugins }
        await trials.look(at: "PostgreSQL's certificates") { $0.failedCertificates(at: SystemClock.wallTime()) }
        await trials.look(at: "the directories") { $0.failedDirectories }
        return trials
    }

    /// Makes a trial if it is due.
    ///
    /// - Parameter circumstances: all that the outcome is known to depend on.
    @discardableResult
    mutating func attempt(
        _ name: String, given circumstances: AnyHashable..., trial: () async -> TrialOutcome
    ) async -> TrialOutcome {
        let began = SystemClock.now()
        if let known = memory.recall(name, circumstances.hashValue, at: began) { return known }
        let outcome = await trial()
        memory.record(outcome, of: name, circumstances.hashValue, from: began, to: SystemClock.now())
        return outcome
    }

    /// Reports what needs no trial of its own, and is therefore known in each round.
    mutating func note(_ name: String, _ outcome: TrialOutcome) async {
        await attempt(name, given: outcome) { outcome }
    }

    /// Examines files, in each round. After a timeout it waits for a reload, because each attempt may leave a thread behind.
    private mutating func look(at what: String, _ examine: @escaping @Sendable (TrialSubject) -> [FailedTrial]) async {
        let waiting = "waiting for \(what)"
        if case .refused? = memory.recall(waiting, 0, at: SystemClock.now()) { return }
        guard let found = await blocking(within: Self.hostPatience, { [subject] in examine(subject) }) else {
            let failure = FailedTrial(
                "\(what) cannot be examined, because a file system has not responded for \(Self.hostPatience.components.seconds) s",
                remedy: "check the host's disks and mounts, then run `matriarch reload`")
            let now = SystemClock.now()
            return memory.record(.refused([failure], isOfCredentials: false), of: waiting, 0, from: now, to: now)
        }
        await note(what, .found(found))
    }
}
