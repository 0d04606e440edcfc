import AgentConfiguration
import ClusterModel
import Glibc
import HighAvailability
import LeaseGuard
import PostgresControl
import Synchronization

extension Agent {
    /// The path by which this agent was started. It may be a symbolic link that an installation changes.
    private static let installedAgent =
        CommandLine.arguments.first.flatMap { $0.hasPrefix("/") ? $0 : nil } ?? GuardClient.ownExecutable

    /// Returns the work that compares the running programs with the installed ones, and tells the machine of a change.
    /// That work blocks, and must not run twice at the same time.
    func programCheck() -> @Sendable () -> Void {
        let known = status.outdatedPrograms
        let layout = inForce.layout
        let postmaster = machine.duties.isServerUp ? link.state.withLock { $0.told } : nil
        let guardProcess = link.client?.latestStatus.pid
        let installedGuard = link.executable
        return { [self] in
            var comparisons = health.withLock { $0.programs }
            let outdated = OutdatedProgram.allCases.filter { program in
                let (process, path): (Int32?, String?) =
                    switch program {
                    case .postgresql: (postmaster, layout.programPath("postgres"))
                    case .agent: (getpid(), Self.installedAgent)
                    // Without a server, the guard is replaced at the next start in any case.
                    case .guardProcess: (postmaster == nil ? nil : guardProcess, installedGuard)
                    }
                guard let process, let path else { return false }
                return comparisons[program, default: ProgramComparison()].differs(process: process, from: path)
            }
            health.withLock { $0.programs = comparisons }
            guard outdated != known else { return }
            yield(.programsCompared(outdated: outdated))
            Task { await examineParameters(programChanged: true) }
        }
    }
}
