import Glibc
import TestServers

/// The environment of the system tests, which `Tests/run.sh` prepares.
package struct SystemEnvironment: Sendable {
    /// The directory with `matriarch` and `matriarch-guard`, readable by the account.
    package var programs: String
    /// The directory with PostgreSQL's programs.
    package var postgres: String
    /// The ordinary user that runs everything, or nil for the user that runs the tests.
    package var account: String?
    /// Rounds of each fault.
    package var rounds: Int
    /// Whether directories stay for looking at.
    package var keeps: Bool

    package static func variable(_ name: String) -> String? { environmentVariable(name) }

    /// Where directories are made.
    package static var workPlace: String { variable("MATRIARCH_WORK") ?? variable("TMPDIR") ?? "/tmp" }

    /// PostgreSQL's major version.
    package func postgresVersion() throws -> Int {
        let output = try CommandResult.run(["\(postgres)/postgres", "--version"], directory: Self.workPlace).output
        guard let version = Int(output.drop { !$0.isNumber }.prefix { $0.isNumber }) else {
            throw SystemFailure("\(postgres)/postgres --version: \(output)")
        }
        return version
    }

    package static func read() throws -> SystemEnvironment {
        guard let programs = variable("MATRIARCH_BIN"), let postgres = variable("MATRIARCH_PG_BIN") else {
            throw SystemFailure("the system tests need what Tests/run.sh prepares: run `Tests/run.sh system`")
        }
        let account = variable("MATRIARCH_ACCOUNT")
        if geteuid() == 0, account == nil {
            throw SystemFailure("PostgreSQL refuses root: MATRIARCH_ACCOUNT is not set")
        }
        return SystemEnvironment(
            programs: programs, postgres: postgres, account: geteuid() == 0 ? account : nil,
            rounds: variable("MATRIARCH_ROUNDS").flatMap { Int($0) } ?? 1, keeps: variable("MATRIARCH_KEEP") == "1")
    }
}
