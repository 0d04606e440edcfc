package import ClusterModel
import PluginInterfaces

/// The shell code in front of a standby's `restore_command`, which reports the files of ``HiddenWAL`` as missing.
///
/// It reads their names from a list, so the setting never changes: PostgreSQL 13 would need a restart for that. Each line of the list
/// has the first and the last name of a range, and the process ID of the agent. It counts only while that process exists, because the
/// cluster may go on to the next timeline without it. Without the list, nothing is hidden. The code starts no process.
package enum RestoreFilter {
    private static let head =
        #"while read -r _from _to _pid; do [ %f \< "$_from" -o %f \> "$_to" ] || ! kill -0 "$_pid" || exit 1; done 2>/dev/null <"#
    private static let tail = "'; "

    /// The command behind the filter with this list.
    static func command(_ command: String, list: String) -> String {
        head + ArchiveCommandLine.quoted(list.replacing("%", with: "%%")) + "; " + command
    }

    /// The command without the filter, for one that was read from PostgreSQL.
    package static func removed(from command: String) -> String {
        guard command.hasPrefix(head), let end = command.firstRange(of: tail) else { return command }
        return String(command[end.upperBound...])
    }

    package static func lines(_ hidden: HiddenWAL, segmentSize: UInt64, agent: Int32) -> [String] {
        // A stray timeline stays one. The process ID 0 stands for the shell's own process group.
        let stray = hidden.stray.map(TimelineAncestry.fileName).map { ["\($0) \($0) 0"] } ?? []
        return stray + hidden.names(segmentSize: segmentSize).map { "\($0.lowerBound) \($0.upperBound) \(agent)" }
    }
}
