package import Glibc
import SystemServices

package func environmentVariable(_ name: String) -> String? {
    getenv(name).map { String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 }
}

/// Where a program is: on the system's usual path, where every account can run it, or else on the tests' own.
package func programPath(_ name: String) -> String {
    let own = (environmentVariable("PATH") ?? "").split(separator: ":").map(String.init)
    let places = (["/usr/bin", "/usr/local/bin", "/usr/sbin"] + own).map { "\($0)/\(name)" }
    return places.first { access($0, X_OK) == 0 } ?? places[0]
}

/// A file's text; nil when it cannot be read.
package func readText(_ path: String) -> String? {
    SystemFiles.read(path).map { String(decoding: $0, as: UTF8.self) }
}

/// Writes a file that its owner alone can read, and gives it to the account.
package func writePrivate(_ text: String, to path: String, account: String?) throws {
    unlink(path)
    let descriptor = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { throw SystemFailure("cannot write \(path): \(String(cString: strerror(errno)))") }
    defer { close(descriptor) }
    guard SystemFiles.write(ArraySlice(text.utf8), to: descriptor) else { throw SystemFailure("cannot write \(path)") }
    try give(path, to: account)
}

/// Makes a directory for the account.
package func makeDirectory(_ path: String, mode: mode_t = 0o700, account: String?) throws {
    guard mkdir(path, mode) == 0 || errno == EEXIST else {
        throw SystemFailure("cannot make \(path): \(String(cString: strerror(errno)))")
    }
    chmod(path, mode)
    try give(path, to: account)
}

private func give(_ path: String, to account: String?) throws {
    guard let account else { return }
    guard let entry = getpwnam(account) else { throw SystemFailure("there is no account \(account)") }
    guard chown(path, entry.pointee.pw_uid, entry.pointee.pw_gid) == 0 else {
        throw SystemFailure("cannot give \(path) to \(account)")
    }
}

/// Writes a text to a file and replaces its contents.
package func writeFile(_ path: String, _ text: String) throws {
    guard let file = fopen(path, "we") else {
        throw SystemFailure("cannot write \(path): \(String(cString: strerror(errno)))")
    }
    defer { fclose(file) }
    fputs(text, file)
}

/// Makes a directory below TMPDIR or /tmp, with a name of its own that begins with `matriarch-`.
package func makeTemporaryDirectory(_ name: String) throws -> String {
    var template = Array("\(environmentVariable("TMPDIR") ?? "/tmp")/matriarch-\(name)-XXXXXX".utf8CString)
    guard mkdtemp(&template) != nil else {
        throw SystemFailure("no temporary directory: \(String(cString: strerror(errno)))")
    }
    return String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
}

/// Removes a directory with everything in it; follows no links.
package func removeTree(_ path: String) {
    guard path.hasPrefix("/"), path.split(separator: "/").count >= 2 else { return }
    for name in SystemFiles.names(in: path) ?? [] {
        let entry = path + "/" + name
        if unlink(entry) != 0, linkTarget(entry) == nil { removeTree(entry) }
    }
    rmdir(path)
}
