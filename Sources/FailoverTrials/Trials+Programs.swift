import AgentConfiguration
import ChildProcesses
import ClusterModel
import HighAvailability
import PluginInterfaces
import PostgresControl
import SystemServices

/// PostgreSQL's programs, and the options that the configuration gives them.
extension Trials {
    private struct Program: Hashable {
        var program: PostgresProgram
        /// What fails without it.
        var use: String
        /// The setting with its options, and those.
        var setting = ""
        var options: [String] = []
    }

    private var programs: [Program] {
        var all = [
            Program(program: .postgres, use: "the next start of PostgreSQL"),
            Program(program: .pgWaldump, use: "a restore in place"),
        ]
        if subject.replicaMethods.contains("basebackup") {
            // The replica method checks these two itself, and omits what is invalid.
            let options = subject.postgresql.basebackup.filter {
                !["max-rate", "max_rate", "compress"].contains($0.name)
            }
            all.append(
                Program(
                    program: .pgBasebackup, use: "a new copy", setting: "postgresql.basebackup",
                    options: options.map(\.description)))
        }
        if subject.postgresql.usesPgRewind {
            all.append(
                Program(
                    program: .pgRewind, use: "a rewind", setting: "postgresql.rewind",
                    options: subject.postgresql.rewind.map(\.description)))
        }
        return all
    }

    mutating func tryPrograms() async {
        let major = subject.configuration.majorVersion
        for program in programs {
            let name = subject.postgresql.executable(program.program)
            guard let file = await blocking(within: Self.hostPatience, { Executable(name) }) else { continue }
            await attempt(program.program.rawValue, given: program, file, major) {
                await Self.run(program, file, major: major)
            }
        }
    }

    private static func run(_ program: Program, _ file: Executable, major: Int?) async -> TrialOutcome {
        func failure(_ reason: String, remedy: String? = nil) -> [FailedTrial] {
            let install =
                "install PostgreSQL's packages\(major.map { " for version \($0)" } ?? ""), or correct postgresql.bin_dir"
            return [FailedTrial("\(program.use) would fail: \(reason)", remedy: remedy ?? install)]
        }
        // A package may be being replaced.
        if let obstacle = file.obstacle { return .doubtful(failure(obstacle)) }
        guard let path = file.path, !file.isScript, !file.isPlainText else { return .found([]) }
        let (end, output) = await run(path, ["--version"])
        guard end.isSuccess else { return .doubtful(failure("\(path) \(end.explanation): \(output)")) }
        let version = output.split(separator: " ").dropFirst().lazy.compactMap { Int($0.prefix(while: \.isNumber)) }
            .first
        if let major, let version, version != major { return .found(failure("\(path) is from PostgreSQL \(version)")) }
        if program.options.isEmpty { return .found([]) }
        // The program stops at the first option that it rejects, and before it does anything. One that lacks its value takes
        // the first of these two.
        let unknown = "--end-of-trial"
        let (_, complaint) = await run(path, program.options + [unknown, unknown])
        if complaint.isEmpty || complaint.contains(unknown) { return .found([]) }
        return .found(failure(complaint, remedy: "correct \(program.setting)"))
    }

    /// Returns the first line of the output.
    private static func run(_ path: String, _ arguments: [String]) async -> (CommandEnd, String) {
        let command = PluginCommand(path, arguments, environment: ["LC_ALL": "C"], deadline: hostPatience)
        let (end, output) = await ChildProcess.runCollecting(command, limit: 1000)
        return (end, String(output.prefix { !$0.isNewline }))
    }
}
