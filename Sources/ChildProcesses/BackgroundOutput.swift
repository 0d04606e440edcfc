import Glibc
import Subprocess
import SystemPackage

/// What becomes of the output of processes that a child has left running. They would die if they wrote to a closed pipe, so a
/// process that does not end with the agent reads it.
package enum BackgroundOutput: Sendable {
    case discarded
    /// It goes to the agent's standard error, as if they had inherited that.
    case passedOn

    /// For the children of this task.
    @TaskLocal package static var current = discarded

    /// Takes over the reading end of a pipe.
    func drain(_ descriptor: Int32) async {
        _ = fcntl(descriptor, F_SETFL, fcntl(descriptor, F_GETFL) & ~O_NONBLOCK)
        var options = PlatformOptions()
        options.createSession = true
        let reader = self == .passedOn ? "{ cat >&2 || cat; }" : "cat 2>&1"
        _ = try? await Subprocess.run(
            .path("/bin/sh"), arguments: ["-c", "exec 3<&0; \(reader) <&3 &"],
            environment: .custom(["PATH": "/usr/bin:/bin"]),
            workingDirectory: "/", platformOptions: options,
            input: .fileDescriptor(FileDescriptor(rawValue: descriptor), closeAfterSpawningProcess: true),
            output: .discarded, error: .fileDescriptor(.standardError, closeAfterSpawningProcess: false))
    }
}
