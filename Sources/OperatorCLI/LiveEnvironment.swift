import AgentConfiguration
import ClusterModel
import ClusterReports
import ConfigurationTree
import Glibc
package import PluginInterfaces
import SystemServices

extension CommandEnvironment {
    /// The real terminal, files and clocks, without plugins; see `live(plugins:)`.
    static let live = live(plugins: PluginRegistry())

    /// The real terminal, files and clocks.
    package static func live(plugins: PluginRegistry) -> CommandEnvironment {
        CommandEnvironment(
            write: { text in writeAll(text.printableLines, to: 1) },
            complain: { text in
                let level = SystemJournal.level(of: text)
                writeAll(SystemJournal.forStandardError(text.printableLines + "\n", level: level), to: 2)
            },
            ask: { question in
                writeAll(question.printableLines, to: 1)
                return readLine(strippingNewline: true)
            },
            askSecret: { question in getpass(question.printableLines).map { String(cString: $0) } },
            isTerminal: isatty(1) == 1,
            width: {
                if let text = getenv("COLUMNS").map({ String(cString: $0) }), let columns = Int(text), columns > 0 {
                    return columns
                }
                var size = winsize()
                guard isatty(1) == 1, ioctl(1, UInt(TIOCGWINSZ), &size) == 0, size.ws_col > 0 else { return nil }
                return Int(size.ws_col)
            },
            variable: { name in getenv(name).map { String(cString: $0) } },
            now: { SystemClock.wallTime() },
            sleep: { duration in try await Task.sleep(for: duration) },
            readConfiguration: { path in try ConfigurationReading.tree(path, plugins: plugins) },
            readYAML: { text, source in try ConfigurationReading.value(text, source: source) },
            readFile: { path in try readWhole(path) },
            fileExists: { path in access(path, F_OK) == 0 },
            edit: { text in try editText(text) },
            makeAPI: { configuration in try RESTClusterAPI(configuration) },
            validate: { path, host in ConfigurationReading.validate(path, host: host, plugins: plugins) },
            clearScreen: { if isatty(1) == 1 { writeAll("\u{1B}[H\u{1B}[2J", to: 1) } },
            readDirectory: { path in
                guard let names = SystemFiles.names(in: path) else {
                    throw CommandFailure("cannot read \(path): \(String(cString: strerror(errno)))")
                }
                return names
            },
            plugins: plugins,
            namesStore: { tree in
                ConfigurationLoader.namesStore(tree, knownStores: plugins.stores.map(\.section))
            },
            openStore: { place in try ConfigurationReading.openStore(place, plugins: plugins) },
            readSettings: { path in try ConfigurationReading.settings(path, plugins: plugins) },
            readStoreSection: { path in try ConfigurationReading.storeSection(path, plugins: plugins) },
            archive: plugins.archive,
            bootstrapMethod: { name, section in
                if let factory = plugins.bootstrap(name: name) { return try factory.makeMethod(section) }
                return section == nil ? nil : try plugins.commands?.makeBootstrapMethod(name: name, section)
            },
            examine: { path, limit in
                await ConfigurationReading.examine(path, within: limit, plugins: plugins)
            },
            makeTrials: { await TrialLook.facts($0, plugins: plugins) },
            writeFile: { path, text in try writeWhole(path, text) })
    }
}

/// Returns whether all of the text was written; if not, `errno` says why.
///
/// Output for the terminal ignores that: the reader has closed the pipe (`| head`), so there is no one to report to.
@discardableResult
private func writeAll(_ text: String, to descriptor: Int32) -> Bool {
    var bytes = Array(text.utf8)[...]
    while !bytes.isEmpty {
        let count = bytes.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
        if count < 0, errno == EINTR { continue }
        if count <= 0 { return false }
        bytes = bytes.dropFirst(count)
    }
    return true
}

private func readWhole(_ path: String) throws -> String {
    let descriptor = path == "-" ? dup(0) : open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else {
        throw CommandFailure("cannot read \(path): \(String(cString: strerror(errno)))")
    }
    defer { close(descriptor) }
    var bytes: [UInt8] = []
    var buffer = [UInt8](repeating: 0, count: 65536)
    while true {
        let count = read(descriptor, &buffer, buffer.count)
        if count < 0 {
            if errno == EINTR { continue }
            throw CommandFailure("cannot read \(path): \(String(cString: strerror(errno)))")
        }
        if count == 0 { break }
        bytes += buffer[..<count]
        if bytes.count > 4 << 20 { throw CommandFailure("cannot read \(path): longer than 4 MiB") }
    }
    do throws(ConfigurationComplaints) {
        return try FileText.decode(bytes, source: path == "-" ? "standard input" : path)
    } catch {
        throw CommandFailure("\(error)")
    }
}

private func writeWhole(_ path: String, _ text: String) throws {
    func failed() -> CommandFailure { CommandFailure("cannot write \(path): \(String(cString: strerror(errno)))") }
    let beside = "\(path).\(getpid()).new"
    let descriptor = open(beside, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { throw failed() }
    let isWritten = writeAll(text, to: descriptor) && fsync(descriptor) == 0
    guard close(descriptor) == 0, isWritten, rename(beside, path) == 0 else {
        let failure = failed()
        unlink(beside)
        throw failure
    }
}

/// Opens the text in $VISUAL, $EDITOR or `vi`, as a file with mode 0600.
private func editText(_ text: String) throws -> String? {
    guard isatty(0) == 1, isatty(1) == 1 else {
        throw CommandFailure("there is no terminal to edit in; use --set, --pg, --apply or --replace", status: 2)
    }
    let directory = getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp"
    var template = Array("\(directory)/matriarch-config.XXXXXX.yml".utf8CString)
    let descriptor = mkstemps(&template, 4)
    guard descriptor >= 0 else {
        throw CommandFailure("cannot create a file in \(directory): \(String(cString: strerror(errno)))")
    }
    let path = String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
    defer { unlink(path) }
    writeAll(text, to: descriptor)
    close(descriptor)
    let environment = CommandEnvironment.current
    let editor = environment.nonEmptyVariable("VISUAL") ?? environment.nonEmptyVariable("EDITOR") ?? "vi"
    // The variable may contain arguments (`code -w`), so a shell splits it.
    let words: [String] = ["sh", "-c", "\(editor) \"$1\"", "sh", path]
    var arguments: [UnsafeMutablePointer<CChar>?] = words.map { strdup($0) }
    arguments.append(nil)
    defer { for argument in arguments { free(argument) } }
    var process = pid_t()
    guard posix_spawn(&process, "/bin/sh", nil, nil, arguments, environ) == 0 else {
        throw CommandFailure("cannot start the editor")
    }
    var status: Int32 = 0
    while waitpid(process, &status, 0) < 0 && errno == EINTR {}
    guard status == 0 else { throw CommandFailure("the editor failed; nothing was changed") }
    let edited = try readWhole(path)
    return edited == text ? nil : edited
}
