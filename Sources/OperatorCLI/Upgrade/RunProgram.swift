import ChildProcesses
import PluginInterfaces
import PostgresControl
import Synchronization

/// Runs a program and returns the first thousand lines of its standard output. The error of a program that fails has its last
/// lines.
///
/// An upgrade takes as long as the data is large, so not every program has a time limit.
@discardableResult
func runProgram(
    _ program: String, _ arguments: [String], in directory: String? = nil, limit: Duration? = nil, echoes: Bool = false,
    echoesErrors: Bool = true, environment: [String: String] = [:]
) async throws -> [String] {
    let lines = Mutex<[String]>([])
    let tail = LineTail(limit: 20)
    let terminal = CommandEnvironment.current
    // Messages in English, because some are parsed.
    let command = PluginCommand(
        program, arguments, environment: environment.merging(["LC_ALL": "C"]) { $1 }, deadline: limit)
    let end = await ChildProcess.run(
        command, workingDirectory: directory,
        onLine: { stream, line in
            tail.add(line)
            if echoes, echoesErrors || stream == .standardOutput, !line.isEmpty { terminal.writeLine("  " + line) }
            if stream == .standardOutput { lines.withLock { if $0.count < 1000 { $0.append(line) } } }
        })
    guard end.isSuccess else {
        let name = program.split(separator: "/").last ?? ""
        throw CommandFailure("\(name) \(end.explanation)" + tail.all.map { "\n  \($0)" }.joined())
    }
    return lines.withLock { $0 }
}

/// Runs the programs that read WAL.
let runReading: WALSearch.Run = { command, onLine in
    await ChildProcess.run(command, onLine: { _, line in onLine(line) })
}
