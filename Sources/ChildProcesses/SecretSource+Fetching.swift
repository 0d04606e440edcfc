import ClusterModel
package import ConfigurationTree
import Glibc
import PluginInterfaces
import SystemServices

/// One attempt to get a secret from its source.
extension SecretSource {
    /// The reason and the remedy. It never quotes what the source has returned.
    struct Failure: Error {
        var description: String
    }

    /// In bytes. The longest secrets are signed tokens of a few kilobytes.
    private static let sizeLimit = 16_384

    /// The file that holds the secret; nil for a command.
    ///
    /// An operator's command does not run in the agent's unit, so it reads that unit's credentials if it has none of its own.
    package var path: String? {
        switch self {
        case .file(let path): return path
        case .command: return nil
        case .credential(let name, let unit):
            let own = getenv("CREDENTIALS_DIRECTORY").map { "\(String(cString: $0))/\(name)" }
            if let own, access(own, F_OK) == 0 { return own }
            return "/run/credentials/\(unit)/\(name)"
        }
    }

    func fetch(within timeout: Duration) async -> Result<Secret, Failure> {
        do throws(Failure) {
            if case .command(let line) = self { return .success(try secret(in: await output(of: line, timeout))) }
            return .success(try secret(in: await blocking { () throws(Failure) in try contents() }))
        } catch {
            return .failure(error)
        }
    }

    func timedOut(after timeout: Duration) -> Failure {
        let remedy = if case .command = self { "it must not wait for input" } else { "check its file system" }
        return failure("did not return the secret within \(timeout.components.seconds) s", remedy)
    }

    private func failure(_ reason: String, _ remedy: String) -> Failure {
        Failure(description: "\(self) \(reason); \(remedy)")
    }

    private func output(of line: String, _ timeout: Duration) async throws(Failure) -> [UInt8] {
        let (end, text) = await ChildProcess.runCollecting(
            PluginCommand("/bin/sh", ["-c", line], deadline: timeout), grace: .seconds(1), only: .standardOutput,
            limit: Self.sizeLimit + 1)
        if end == .timedOut { throw timedOut(after: timeout) }
        guard end.isSuccess else {
            throw failure(
                end.explanation,
                "run it manually as the same user to see its output, which is not shown because it may contain the secret"
            )
        }
        return Array(text.utf8)
    }

    /// Blocks.
    private func contents() throws(Failure) -> [UInt8] {
        let path = path ?? ""
        var status = stat()
        // Opening a named pipe would block, and a device might never end.
        if stat(path, &status) == 0, status.st_mode & S_IFMT != S_IFREG {
            throw failure("is not a regular file", "specify a file that contains only the secret")
        }
        if let bytes = SystemFiles.read(path, limit: Self.sizeLimit + 1) { return bytes }
        let code = errno
        let remedy =
            switch self {
            case _ where code == EACCES: "only root and the user that runs the agent should be able to read it"
            case .credential(_, let unit):
                "add it to the unit with LoadCredential. Outside the unit, it exists only while \(unit) is "
                    + "running, unless you set CREDENTIALS_DIRECTORY"
            default: "create it, or correct the path"
            }
        throw failure("cannot be read: \(String(cString: strerror(code)))", remedy)
    }

    /// The text without what editors and `echo` add: a byte-order mark, and line breaks at the end.
    private func secret(in bytes: [UInt8]) throws(Failure) -> Secret {
        let verb = if case .command = self { "printed" } else { "contains" }
        let remedy = "it must provide only the secret, on one line"
        guard bytes.count <= Self.sizeLimit else {
            throw failure("\(verb) more than \(Self.sizeLimit / 1024) kB", remedy)
        }
        // In a command's output, the replacement character stands for bytes that were not UTF-8.
        guard var text = try? FileText.decode(bytes, source: ""), !text.unicodeScalars.contains("\u{FFFD}") else {
            throw failure("\(verb) bytes that are not text", "encode the secret in UTF-8")
        }
        while text.last?.isNewline == true { text.removeLast() }
        if text.isEmpty { throw failure("\(verb) nothing", "it must provide the secret") }
        if text.contains(where: \.isNewline) { throw failure("\(verb) more than one line", remedy) }
        // It could be part of the secret or an accident, and a wrong guess would only show as a rejected password.
        if text.first?.isWhitespace == true || text.last?.isWhitespace == true {
            throw failure("\(verb) white space before or after the secret", "remove it")
        }
        return Secret(text)
    }
}
