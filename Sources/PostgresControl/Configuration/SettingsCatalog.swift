package import PluginInterfaces

/// The settings of an installed PostgreSQL, as listed by `postgres --describe-config`.
package struct SettingsCatalog: Hashable, Sendable {
    package enum Kind: String, Hashable, Sendable {
        case bool = "BOOLEAN"
        case integer = "INTEGER"
        case real = "REAL"
        case text = "STRING"
        case choice = "ENUM"
    }

    /// One setting.
    package struct Entry: Hashable, Sendable {
        package var kind: Kind
        package var minimum: Double?
        package var maximum: Double?
    }

    package var entries: [String: Entry]
    package var majorVersion: Int
    /// What the server program itself said about parameters. For others, the list decides as far as it can.
    package var judged = JudgedParameters()

    /// Runs the installed server program to get its version and settings. Takes some tens of milliseconds: cache the
    /// result.
    package static func load(
        layout: PostgresLayout,
        run: @Sendable (PluginCommand, (@Sendable (String) -> Void)?) async -> CommandEnd
    ) async throws(PostgresError) -> SettingsCatalog {
        let program = layout.program("postgres")
        let version = LineCollector()
        var end = await run(
            PluginCommand(program, ["--version"], deadline: .seconds(10)), { version.append($0) })
        guard end.isSuccess, let major = version.lines.first.flatMap(DataDirectory.majorVersion(fromVersionText:))
        else {
            throw PostgresError(.program, "\(program) --version \(end.explanation): \(version.ending)")
        }
        let report = LineCollector(limit: 5000)
        end = await run(
            PluginCommand(program, ["--describe-config"], environment: ["LC_ALL": "C"], deadline: .seconds(10)),
            { report.append($0) })
        guard end.isSuccess else {
            throw PostgresError(.program, "\(program) --describe-config \(end.explanation): \(report.ending)")
        }
        return SettingsCatalog(entries: parse(report.lines), majorVersion: major)
    }

    /// Parses the output: name, context, group, type, default, minimum, maximum and descriptions, separated by tabs.
    static func parse(_ lines: [String]) -> [String: Entry] {
        var entries: [String: Entry] = [:]
        for line in lines {
            let fields = line.split(separator: "\t", omittingEmptySubsequences: false)
            guard fields.count >= 7, let kind = Kind(rawValue: String(fields[3])) else { continue }
            entries[fields[0].lowercased()] = Entry(
                kind: kind, minimum: Double(fields[5]), maximum: Double(fields[6]))
        }
        return entries
    }

    /// The settings that this PostgreSQL accepts, and warnings about omitted or adjusted ones.
    ///
    /// An unknown setting or an invalid value would prevent the server's start, so it is omitted. A number out of
    /// range is replaced by the nearest limit.
    package func admitted(_ settings: [ServerSetting]) -> (settings: [ServerSetting], warnings: [String]) {
        var admitted: [ServerSetting] = []
        var warnings: [String] = []
        for var setting in settings {
            let name = setting.name.lowercased()
            // A setting with its old name.
            if name == "promote_trigger_file" || name == "trigger_file" {
                if majorVersion >= 16 {
                    warnings.append("ignoring \(setting.name): PostgreSQL \(majorVersion) has no trigger file")
                    continue
                }
                setting.name = "promote_trigger_file"
            }
            if let fault = judged.accepted.contains(setting) ? nil : judged.faults[setting] ?? fault(setting) {
                guard let nearest = fault.nearest else {
                    warnings.append("ignoring \(fault)")
                    continue
                }
                warnings.append("\(fault); using \(nearest)")
                setting.value = nearest
            }
            admitted.append(setting)
        }
        return (admitted, warnings)
    }

    /// What the list of settings tells about one that the server program has not judged. It has neither the words nor the
    /// units that a setting allows. Names with a dot belong to extensions.
    private func fault(_ setting: ServerSetting) -> ParameterFault? {
        func fault(_ reason: String, nearest: String? = nil) -> ParameterFault {
            ParameterFault(name: setting.name, value: setting.value, reason: reason, nearest: nearest)
        }
        let name = setting.name.lowercased()
        guard ParameterName.isValid(name) else { return fault("this is not a valid parameter name") }
        if name.contains(".") { return nil }
        guard let entry = entries[name] else {
            // Not listed by --describe-config, but valid in the file.
            let isHidden = Self.hiddenNames.contains(name) || Self.hiddenInSome[name]?.contains(majorVersion) == true
            return isHidden ? nil : fault("PostgreSQL \(majorVersion) does not have this setting")
        }
        switch entry.kind {
        case .text, .choice: return nil
        case .bool:
            return SettingText.bool(setting.value) == nil ? fault("'\(setting.value)' is neither on nor off") : nil
        case .integer, .real: break
        }
        guard let first = setting.value.trimmed.first, first.isNumber || "+-.".contains(first) else {
            return fault("'\(setting.value)' is not a number")
        }
        // A number with a unit is not compared.
        guard let number = SettingText.number(setting.value) else { return nil }
        func text(_ bound: Double) -> String {
            let whole = entry.kind == .integer ? Int64(exactly: bound.rounded(.towardZero)) : nil
            return whole.map(String.init) ?? String(bound)
        }
        var bound: Double?
        if let minimum = entry.minimum, number < minimum { bound = minimum }
        if let maximum = entry.maximum, number > maximum { bound = maximum }
        return bound.map { fault("'\(setting.value)' is out of range", nearest: text($0)) }
    }

    private static let hiddenNames: Set<String> = [
        "default_with_oids", "allow_system_table_mods", "ignore_system_indexes", "post_auth_delay", "pre_auth_delay",
        "trace_notify", "trace_sort", "zero_damaged_pages", "ignore_checksum_failure", "ignore_invalid_pages",
        "jit_debugging_support", "jit_dump_bitcode", "jit_expressions", "jit_profiling_support", "jit_tuple_deforming",
        "wal_consistency_checking", "backtrace_functions", "data_directory", "config_file", "hba_file", "ident_file",
        "log_parser_stats", "recovery_target", "synchronize_seqscans", "lo_compat_privileges", "wal_init_zero",
        "wal_recycle",
    ]

    /// Those that only some versions have. The others do not start with them.
    private static let hiddenInSome: [String: ClosedRange<Int>] = [
        "remove_temp_files_after_crash": 14...Int.max, "debug_discard_caches": 14...Int.max,
        "debug_io_direct": 16...Int.max, "debug_parallel_query": 16...Int.max, "force_parallel_mode": 0...15,
        "hosts_file": 19...Int.max,
    ]
}

/// How PostgreSQL parses the values of settings.
enum SettingText {
    static func bool(_ text: String) -> Bool? {
        let word = text.trimmed.lowercased()
        guard !word.isEmpty else { return nil }
        // Unambiguous abbreviations are accepted, as in the server.
        if "true".hasPrefix(word) || "yes".hasPrefix(word) || word == "on" || word == "1" { return true }
        if "false".hasPrefix(word) || "no".hasPrefix(word) || (word.count >= 2 && "off".hasPrefix(word)) || word == "0"
        {
            return false
        }
        return nil
    }

    /// A number without unit: decimal, octal (`0700`) or hexadecimal (`0x1ff`).
    static func number(_ text: String) -> Double? {
        var digits = text.trimmed
        let isNegative = digits.first == "-"
        if isNegative || digits.first == "+" { digits = digits.dropFirst() }
        // Neither words such as `nan` nor a second sign.
        guard let first = digits.utf8.first, (48...57).contains(first) || first == 46 else { return nil }
        let size: Double?
        if digits.lowercased().hasPrefix("0x") {
            size = UInt64(digits.dropFirst(2), radix: 16).map { Double($0) }
        } else if digits.count > 1, first == 48, digits.utf8.allSatisfy({ (48...57).contains($0) }) {
            size = UInt64(digits, radix: 8).map { Double($0) }
        } else {
            size = Double(digits)
        }
        return size.map { isNegative ? -$0 : $0 }
    }

    /// Whether two texts are the same value of a setting without unit.
    static func same(_ left: String, _ right: String) -> Bool {
        if left == right || left.lowercased() == right.lowercased() { return true }
        if let left = number(left), let right = number(right) { return left == right }
        if let left = bool(left), let right = bool(right) { return left == right }
        return false
    }
}
