import AgentConfiguration
import ClusterModel
import ClusterReports
import Glibc
public import Logging
import PluginInterfaces
import Synchronization
import SystemServices

/// Writes log lines in Patroni's format, `2026-01-31 12:00:00,123 INFO: text`, unless `log.format` says otherwise.
/// In systemd's journal, lines have a priority instead of the time.
///
/// A writer thread takes the lines from a bounded queue, so a blocked pipe never delays the agent. If the queue is
/// full, lines are dropped, and a warning gives their number.
public struct AgentLogHandler: LogHandler {
    public var metadata: Logger.Metadata = [:]
    let label: String
    let sink: LogSink
    private var ownLevel: Logger.Level?

    init(label: String, sink: LogSink) {
        self.label = label
        self.sink = sink
    }

    /// The process-wide log level, which a reload may change, unless this logger has a level of its own.
    public var logLevel: Logger.Level {
        get { ownLevel ?? sink.level(of: label) }
        set { ownLevel = newValue }
    }

    public subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    public func log(event: LogEvent) {
        var text = event.message.description
        let all = metadata.merging(event.metadata ?? [:]) { _, new in new }
        if !all.isEmpty {
            text += " " + all.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }.joined(separator: " ")
        }
        var record = LogFormat.Record(
            time: SystemClock.wallTime(), level: LogSettings.Level(event.level), message: text)
        record.logger = label
        record.file = event.file
        record.function = event.function
        record.line = event.line
        sink.write(record)
    }
}

/// The log's destination: standard error or a file, as plain text or JSON.
public final class LogSink: Sendable {
    private struct State {
        var settings: LogSettings
        var records: [LogFormat.Record] = []
        var lost = 0
        var isClosed = false
    }

    private let state: Mutex<State>
    /// How the commands in messages select this agent's cluster.
    let mention: ClusterMention
    // Sound: a POSIX semaphore may be used from any thread, and is never freed while the process lives.
    private nonisolated(unsafe) let wakeUp = UnsafeMutablePointer<sem_t>.allocate(capacity: 1)
    // Sound: posted once by the writer thread, waited for once by `close`.
    private nonisolated(unsafe) let done = UnsafeMutablePointer<sem_t>.allocate(capacity: 1)

    init(_ settings: LogSettings, mention: ClusterMention = ClusterMention(name: nil)) {
        self.mention = mention
        state = Mutex(State(settings: settings))
        sem_init(wakeUp, 0, 0)
        sem_init(done, 0, 0)
        try? DedicatedThread.start { self.run() }
    }

    /// Applies a reloaded `log` section to the lines that have not been written yet.
    func apply(_ settings: LogSettings) {
        state.withLock { $0.settings = settings }
    }

    func level(of label: String) -> Logger.Level {
        state.withLock { state in
            Logger.Level(state.settings.loggers.last { $0.name == label }?.level ?? state.settings.level)
        }
    }

    func write(_ record: LogFormat.Record) {
        var record = record
        record.process = getpid()
        state.withLock { state in
            if state.records.count >= max(100, state.settings.maximumQueueSize) {
                state.lost += 1
            } else {
                state.records.append(record)
            }
        }
        sem_post(wakeUp)
    }

    /// The line for a crash. It has no time because it is formatted at startup.
    func lastLine(_ text: String) -> String {
        let settings = state.withLock { $0.settings }
        if settings.kind == .json {
            let object: JSONObject = ["levelname": "CRITICAL", "message": .string(text)]
            return JSONValue.object(object.merging(settings.staticFields)).serialized() + "\n"
        }
        return "CRITICAL: \(text)\n"
    }

    /// Writes the queued lines; waits only for a limited time.
    func close() {
        state.withLock { $0.isClosed = true }
        sem_post(wakeUp)
        var until = timespec()
        clock_gettime(CLOCK_REALTIME, &until)
        until.tv_sec += 2
        _ = sem_timedwait(done, &until)
    }

    private static func line(_ record: LogFormat.Record, _ settings: LogSettings, to descriptor: Int32) -> String {
        guard descriptor == 2 else { return line(record, settings, isTimedByReader: false) }
        let line = line(record, settings, isTimedByReader: SystemJournal.readsStandardError)
        return SystemJournal.forStandardError(line, level: record.level)
    }

    private static func line(_ record: LogFormat.Record, _ settings: LogSettings, isTimedByReader: Bool) -> String {
        guard settings.kind == .json else {
            // Messages contain text from outside. A line break in it could forge a log line.
            var record = record
            record.message = record.message.printable
            return settings.lineFormat.text(record, isTimedByReader: isTimedByReader) + "\n"
        }
        var object = settings.lineFormat.object(record)
        for (key, value) in settings.staticFields.members { object[key] = value }
        return JSONValue.object(object).serialized() + "\n"
    }

    // MARK: The writer thread

    private func run() {
        var path: String?
        var descriptor: Int32 = 2
        while true {
            while sem_wait(wakeUp) != 0 {}
            let (records, lost, isClosed, settings) = state.withLock { state in
                defer {
                    state.records = []
                    state.lost = 0
                }
                return (state.records, state.lost, state.isClosed, state.settings)
            }
            let wanted = settings.directory.map { $0 + "/patroni.log" }
            if wanted != path {
                FaultReport.logs(to: 2)
                if descriptor != 2 { Glibc.close(descriptor) }
                path = wanted
                descriptor = wanted.map { openFile($0, settings) } ?? 2
            }
            var text = records.map { Self.line(named($0), settings, to: descriptor) }.joined()
            if lost > 0 {
                text += Self.line(
                    LogFormat.Record(
                        time: SystemClock.wallTime(), level: .warning,
                        message: "\(lost) log lines were dropped because the log's reader is too slow"), settings,
                    to: descriptor)
            }
            put(text, descriptor)
            if let path, descriptor != 2 { descriptor = rotate(path, descriptor, settings) }
            if isClosed {
                sem_post(done)
                return
            }
        }
    }

    private func named(_ record: LogFormat.Record) -> LogFormat.Record {
        var record = record
        if record.message.contains("matriarch ") { record.message = mention.added(toLogged: record.message) }
        return record
    }

    private func put(_ text: String, _ descriptor: Int32) {
        let bytes = Array(text.utf8)
        var offset = 0
        while offset < bytes.count {
            let count = bytes[offset...].withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            if count < 0, errno == EINTR { continue }
            if count <= 0 { return }
            offset += count
        }
    }

    private func openFile(_ path: String, _ settings: LogSettings) -> Int32 {
        let descriptor = open(
            path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, mode_t(settings.fileMode ?? 0o640))
        if descriptor < 0 {
            report("cannot open the log file \(path): \(String(cString: strerror(errno))); logging to standard error")
            FaultReport.logs(to: 2)
            return 2
        }
        FaultReport.logs(to: descriptor)
        return descriptor
    }

    private func rotate(_ path: String, _ descriptor: Int32, _ settings: LogSettings) -> Int32 {
        var facts = stat()
        guard fstat(descriptor, &facts) == 0, facts.st_size > max(1_000_000, settings.fileSize) else {
            return descriptor
        }
        Glibc.close(descriptor)
        for number in stride(from: settings.fileCount - 1, through: 1, by: -1) {
            rename("\(path).\(number)", "\(path).\(number + 1)")
        }
        // One is kept in any case, because it may have the beginning of what just happened.
        rename(path, path + ".1")
        return openFile(path, settings)
    }
}

/// Creates the agent's logger and installs the handler for all code that logs with swift-log.
enum AgentLog {
    static func start(_ settings: LogSettings, mention: ClusterMention) -> (logger: Logger, sink: LogSink) {
        let sink = LogSink(settings, mention: mention)
        LoggingSystem.bootstrap { label in AgentLogHandler(label: label, sink: sink) }
        return (Logger(label: "matriarch"), sink)
    }
}

extension Logger.Level {
    init(_ level: LogSettings.Level) {
        self =
            switch level {
            case .debug: .debug
            case .info: .info
            case .warning: .warning
            case .error: .error
            case .critical: .critical
            }
    }
}

extension LogSettings.Level {
    init(_ level: Logger.Level) {
        self =
            switch level {
            case .trace, .debug: .debug
            case .info, .notice: .info
            case .warning: .warning
            case .error: .error
            case .critical: .critical
            }
    }
}
