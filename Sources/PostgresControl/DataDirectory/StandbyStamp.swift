import Glibc

/// A file beside `standby.signal` that a promotion by hand leaves behind. It has the member's name, because a copy of the
/// data takes it to another member.
package struct StandbyStamp: Sendable {
    private let directory: String
    private let text: String

    package init(_ layout: PostgresLayout) {
        directory = layout.dataDirectory
        text = layout.memberName + "\n"
    }

    private var path: String { directory + "/matriarch.standby" }

    /// Whether this member's standby has become a primary, and no agent has removed the file. Blocks.
    package var showsPromotion: Bool {
        let isRecovering = ["standby.signal", "recovery.signal", "backup_label"].contains {
            Files.exists(directory + "/" + $0)
        }
        return !isRecovering && isOwn
    }

    /// Whether this member has written it. Blocks.
    package var isOwn: Bool { (try? Files.readText(path)) == text }

    /// A failure is no reason not to start or to follow.
    func write(mode: UInt32) {
        guard Files.exists(directory + "/standby.signal") else { return }
        _ = try? Files.replaceIfChanged(path, with: text, mode: mode)
    }

    /// The agent itself ends the standby's recovery. It does not wait for the disk, because the marker explains a promotion.
    package func remove() {
        unlink(path)
    }
}
