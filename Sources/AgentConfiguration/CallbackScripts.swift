package import ConfigurationTree
import Glibc
import SystemServices

/// Finds callback scripts that were written for Patroni 3, which called the primary `master`.
package enum CallbackScripts {
    private static let actions = ["on_start", "on_stop", "on_restart", "on_reload", "on_role_change"]
    private static let longestScript = 1 << 18

    /// One warning for each such command of the section `callbacks`. Blocks.
    package static func complaints(about section: ConfigurationNode?) -> [ConfigurationComplaint] {
        var seen: Set<String> = []
        return actions.compactMap { action in
            guard let node = section?[action], let line = node.text, seen.insert(line).inserted, knowsOnlyMaster(line)
            else { return nil }
            return ConfigurationComplaint(
                .warning, at: node.mark, path: "postgresql.callbacks.\(action)",
                "the script contains the word 'master', but not 'primary'. As with Patroni 4 and later, the role of the leader is "
                    + "'primary': make the script accept that")
        }
    }

    /// Reads the program, and any argument that is a script, as after the name of an interpreter.
    private static func knowsOnlyMaster(_ line: String) -> Bool {
        let arguments = line.split { $0.isWhitespace || "'\";".contains($0) }.map(String.init)
        let files =
            arguments.prefix(1).compactMap(HostProbes.locate) + arguments.dropFirst().filter { $0.hasPrefix("/") }
        let texts = files.filter(isRegularFile).compactMap { SystemFiles.read($0, limit: longestScript) }.filter {
            !$0.contains(0)
        }
        let words = (texts + [Array(line.utf8)]).flatMap { $0.split(separator: UInt8(ascii: "\n")) }
            .map { String(decoding: $0, as: UTF8.self).drop(while: \.isWhitespace) }.filter { !$0.hasPrefix("#") }
            .flatMap { $0.split { !$0.isLetter && !"_-/.".contains($0) } }
        return words.contains("master") && !words.contains("primary")
    }

    /// Reading a pipe or a device could block, or take another program's input.
    private static func isRegularFile(_ path: String) -> Bool {
        var facts = stat()
        return stat(path, &facts) == 0 && facts.st_mode & S_IFMT == S_IFREG
    }
}
