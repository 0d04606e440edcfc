package import ClusterModel
import PluginInterfaces

/// The shell code in front of a standby's `restore_command`, which reports the files of ``HiddenWAL`` as missing.
///
/// It reads their names from a list, so the setting never changes: PostgreSQL 13 would need a restart for that. Each line of the list
/// has the first and the last name of a range. Without the list, nothing is hidden. The code starts no process.
package enum RestoreFilter {
    private static let head =
        #"while read -r _from _to; do [ %f \< "$_from" -o %f \> "$_to" ] || exit 1; done 2>/dev/null <"#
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

    package static func lines(_ hidden: HiddenWAL, segmentSize: UInt64) -> [String] {
        hidden.names(segmentSize: segmentSize).map { "\($0.lowerBound) \($0.upperBound)" }
    }
}
