import ClusterModel
import Glibc
package import PluginInterfaces
import SystemServices

/// What the installed PostgreSQL objects to in one of its parameters.
package struct ParameterFault: Hashable, Sendable, CustomStringConvertible {
    package var name: String
    package var value: String
    /// What is wrong with it, and what is allowed.
    package var reason: String
    /// For a number out of range: the nearest one that is allowed.
    package var nearest: String?

    package var description: String { "\(name): \(reason)" }
}

/// Asks the installed server program whether it accepts parameters.
///
/// `postgres -C` reads a configuration file as a start does, and needs no data directory. So units, octal numbers, words,
/// lists and names are judged by the version that will read them. A run takes some 20 ms, and usually one is enough.
///
/// ```swift
/// let check = ParameterCheck(program: "/usr/lib/postgresql/17/bin/postgres") { command, onLine in
///     await ChildProcess.run(command, onLine: { _, line in onLine?(line) })
/// }
/// for fault in try await check.faults(in: [ServerSetting("work_mem", "20XB")]) { print(fault) }
/// ```
package struct ParameterCheck: Sendable {
    package typealias Run = @Sendable (PluginCommand, (@Sendable (String) -> Void)?) async -> CommandEnd

    private let program: String
    private let run: Run

    /// - Parameter program: the path or name of `postgres`.
    package init(program: String, run: @escaping Run) {
        self.program = program
        self.run = run
    }

    /// Judges a whole set of parameters. The same name may occur several times, with values for different roles.
    ///
    /// Those that the agent sets itself, such as `primary_conninfo`, are not judged.
    /// - Throws: if the program cannot be run, or does not answer in time. Then nothing is known.
    package func faults(
        in settings: [ServerSetting], within time: Duration = .seconds(10)
    ) async throws(PostgresError) -> [ParameterFault] {
        var faults: [ParameterFault] = []
        var layers: [[ServerSetting]] = []
        var seen: [String: Int] = [:]
        for setting in settings where !Self.isOwned(setting.name) {
            guard ParameterName.isValid(setting.name) else {
                faults.append(
                    ParameterFault(
                        name: setting.name, value: setting.value, reason: "this is not a valid parameter name"))
                continue
            }
            if ParameterName.isPlaceholder(setting.name) { continue }
            // In one file, only the last value of a parameter is looked at.
            let layer = seen[setting.name.lowercased(), default: 0]
            seen[setting.name.lowercased()] = layer + 1
            if layer == layers.count { layers.append([]) }
            layers[layer].append(setting)
        }
        var budget = Budget(until: SystemClock.now() + time)
        for layer in layers { faults += try await judge(layer, &budget) }
        return faults
    }

    /// Set by the agent, or of no use outside a data directory.
    private static func isOwned(_ name: String) -> Bool {
        let name = name.lowercased()
        return name == "data_directory" || name == "config_file"
            || StandbySettings.recoverySettingNames.contains(name) && !judgedRecoverySettings.contains(name)
    }

    private static let judgedRecoverySettings: Set<String> = [
        "archive_cleanup_command", "recovery_end_command", "recovery_min_apply_delay", "restore_command",
    ]

    /// Bounds the work for one set.
    private struct Budget {
        var until: Instant
        var runs = 64
        /// Whether the program has accepted a file without any parameter.
        var isProgramProven = false
    }

    private func judge(
        _ settings: [ServerSetting], _ budget: inout Budget
    ) async throws(PostgresError) -> [ParameterFault] {
        var left = settings
        var faults: [ParameterFault] = []
        var reports: [ServerReport] = []
        // An unknown name keeps the server from looking at the values.
        while !left.isEmpty {
            guard let refusal = try await ask(left, &budget) else { return faults }
            reports = refusal
            var found: [Int: ParameterFault] = [:]
            for report in reports {
                if let index = report.index(in: left), found[index] == nil { found[index] = report.fault(left[index]) }
            }
            if found.isEmpty { break }
            faults += found.sorted { $0.key < $1.key }.map(\.value)
            left = left.indices.filter { found[$0] == nil }.map { left[$0] }
        }
        // Some complaints do not name the parameter.
        if left.isEmpty { return faults }
        if !budget.isProgramProven {
            if let trouble = try await ask([], &budget) {
                throw PostgresError(.program, "\(program) cannot check parameters: \(ServerReport.summary(trouble))")
            }
            budget.isProgramProven = true
        }
        if left.count == 1 {
            return faults + [
                ParameterFault(name: left[0].name, value: left[0].value, reason: ServerReport.summary(reports))
            ]
        }
        let middle = left.count / 2
        faults += try await judge(Array(left[..<middle]), &budget)
        return faults + (try await judge(Array(left[middle...]), &budget))
    }

    /// What the server reports about a file with these parameters, one in each line; nil if it accepts them.
    private func ask(
        _ settings: [ServerSetting], _ budget: inout Budget
    ) async throws(PostgresError) -> [ServerReport]? {
        guard budget.runs > 0, SystemClock.now() < budget.until else {
            throw PostgresError(.timedOut, "\(program) did not check the parameters in time")
        }
        budget.runs -= 1
        let text = settings.map { "\($0.name) = \(Quoting.configuration($0.value))\n" }.joined()
        let directory = try await blocking { () throws(PostgresError) in try Self.makeDirectory(text) }
        let lines = LineCollector(limit: 10_000)
        // `-C` must come first, or root may not use it. What the file says about logging must not hide the reports.
        var arguments = ["-C", "config_file", "-D", directory]
        for option in [
            "log_destination=stderr", "log_min_messages=log", "log_error_verbosity=default", "log_line_prefix=",
            "lc_messages=C",
        ] { arguments += ["-c", option] }
        let end = await run(
            PluginCommand(
                program, arguments, environment: ["LC_ALL": "C"],
                deadline: max(.milliseconds(1), budget.until - SystemClock.now())), { lines.append($0) })
        try await blocking { () throws(PostgresError) in
            unlink(directory + "/postgresql.conf")
            rmdir(directory)
        }
        switch end {
        case .exited(0): return nil
        case .exited(1): return ServerReport.read(lines.lines)
        default: throw PostgresError(.program, "\(program) \(end.explanation): \(lines.ending)")
        }
    }

    /// A private directory with a configuration file. Parameters may be secret, so they are not given as arguments.
    private static func makeDirectory(_ text: String) throws(PostgresError) -> String {
        let parent = getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp"
        var path = Array((parent + "/matriarch-check.XXXXXX").utf8CString)
        guard mkdtemp(&path) != nil else { throw Files.failure("cannot create a directory in", parent) }
        let directory = String(decoding: path.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
        let file = open(directory + "/postgresql.conf", O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        let isWritten = file >= 0 && SystemFiles.write(ArraySlice(text.utf8), to: file)
        let code = errno
        if file >= 0 { close(file) }
        guard isWritten else {
            unlink(directory + "/postgresql.conf")
            rmdir(directory)
            throw Files.failure("cannot write", directory + "/postgresql.conf", code)
        }
        return directory
    }
}

/// The names that a configuration file can have.
enum ParameterName {
    /// A word, or two with a dot between them for an extension's parameter. `include` and the like are directives.
    static func isValid(_ name: String) -> Bool {
        let words = name.split(separator: ".", omittingEmptySubsequences: false)
        return (1...2).contains(words.count) && words.allSatisfy(isWord)
            && !["include", "include_if_exists", "include_dir"].contains(name.lowercased())
    }

    /// Whether a server that loads no library accepts this valid name with any value. It sorts all parameters again for each of
    /// them, which takes seconds for thousands. A configuration file cannot have `$` in a name.
    static func isPlaceholder(_ name: String) -> Bool {
        name.utf8.contains(UInt8(ascii: ".")) && !name.utf8.contains(UInt8(ascii: "$"))
    }

    private static func isWord(_ word: Substring) -> Bool {
        func isLetter(_ scalar: Unicode.Scalar) -> Bool {
            scalar == "_" || !scalar.isASCII || scalar.properties.isAlphabetic
        }
        guard let first = word.unicodeScalars.first, isLetter(first) else { return false }
        return word.unicodeScalars.allSatisfy { isLetter($0) || $0 == "$" || ("0"..."9").contains($0) }
    }
}
