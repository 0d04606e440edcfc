import Glibc
import LocalCluster

/// Throws the sentence unless the condition holds.
package func check(_ condition: Bool, _ message: @autoclosure () -> String) throws {
    if !condition { throw SystemFailure(message()) }
}

/// A file's text, or an error that names the file.
package func readFile(_ path: String) throws -> String {
    guard let text = readText(path) else {
        throw SystemFailure("cannot read \(path): \(String(cString: strerror(errno)))")
    }
    return text
}
