import Glibc
import LocalCluster

/// A program run to its end, with its output.
package struct CommandResult {
    package var status: Int32
    package var output: String

    /// Runs a command and returns its output (both streams). Kills it after the timeout.
    package static func run(
        _ arguments: [String], account: String? = nil, directory: String, within seconds: Double = 30,
        environment: [String: String] = [:], input: String? = nil
    ) throws -> CommandResult {
        let log = "\(directory)/command.\(getpid()).\(Int.random(in: 0..<1 << 40)).out"
        if let input { try writePrivate(input, to: log + ".in", account: account) }
        // Made here, so that the account may write it.
        let descriptor = open(log, O_WRONLY | O_CREAT | O_EXCL, 0o666)
        if descriptor >= 0 {
            fchmod(descriptor, 0o666)
            close(descriptor)
        }
        defer {
            unlink(log)
            if input != nil { unlink(log + ".in") }
        }
        let process = try LocalProcess(
            arguments[0], arguments, account: account, directory: directory, log: log, environment: environment,
            input: input.map { _ in log + ".in" } ?? "/dev/null")
        do {
            try process.waitForEnd(within: seconds)
        } catch {
            process.send(SIGKILL)
            try? process.waitForEnd(within: 5)
            throw SystemFailure("\(arguments.joined(separator: " ")): \(error); so far: \(readText(log) ?? "")")
        }
        return CommandResult(status: process.exitStatus ?? -1, output: readText(log) ?? "")
    }
}
