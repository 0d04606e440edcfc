import PostgresControl

/// The end of PostgreSQL's log at one moment. A server logs to its standard error until its logging collector takes over.
struct LogMark: Sendable {
    private let dataDirectory: String
    /// The file that gets the standard error.
    private let output: String
    private var settings: LogSettings?
    private var sizes: [String: Int] = [:]

    /// The beginning of the log.
    init(dataDirectory: String, output: String) {
        self.dataDirectory = dataDirectory
        self.output = output
    }

    /// Blocks.
    init(_ layout: PostgresLayout, output: String) {
        self.init(dataDirectory: layout.dataDirectory, output: output)
        let settings = LogSettings(layout)
        self.settings = settings
        // The collector may append to a file of the last week.
        let names = settings.hasCollector ? (try? Files.list(settings.directory)) ?? [] : []
        for path in [output] + names.map({ "\(settings.directory)/\($0)" }) { sizes[path] = LogTail.size(path) }
        if let last = CollectorFile(dataDirectory: dataDirectory) { sizes[last.path] = LogTail.size(last.path) }
    }

    var hasCollector: Bool { settings?.hasCollector == true }

    /// What has been logged since, in the format of `stderr`. Blocks.
    func lines() -> [Substring] {
        let collected = CollectorFile(dataDirectory: dataDirectory).map { $0.lines(from: sizes[$0.path] ?? 0) }
        return LogTail.lines(output, from: sizes[output] ?? 0) + (collected ?? [])
    }

    /// Where an operator finds the log.
    var place: String {
        guard let settings else { return output }
        if let name = settings.onlySyslog { return "syslog (`journalctl -t \(name)`)" }
        return settings.hasCollector ? settings.directory : output
    }

    /// A clause that says where to look, if the agent cannot read the log.
    var elsewhere: String { settings?.onlySyslog == nil ? "" : "; see its log in \(place)" }

    /// The errors among the lines, to append to a message.
    func errors(in lines: [Substring]) -> String {
        let errors = LogTail.errors(in: lines)
        return errors.isEmpty ? "; see its log in \(place)" : errors + elsewhere
    }
}
