package import ClusterModel

/// The progress of this member's bootstrap of a new cluster.
package struct BootstrapState: Hashable, Sendable {
    /// What follows once a bootstrap is taken back.
    package enum Undoing: Hashable, Sendable {
        /// It failed: `initialize` is deleted and the agent ends.
        case failed(String)
        /// The agent ended in the middle of it: it begins again.
        case interrupted
    }

    /// The key `initialize` as this member created it; nil: it bootstraps nothing.
    package private(set) var version: EntryVersion?
    /// `initialize` was created: the next view tells its version.
    package private(set) var isAwaitingVersion = false
    /// The data that was made, until the store names its system identifier.
    package private(set) var made: ControlData?
    /// Whether `post_bootstrap` has still to be run on that data.
    package private(set) var needsScript = false
    package private(set) var undoing: Undoing?
    /// The version that the disk remembers.
    private var recorded: EntryVersion?
    /// Why the agent exits once the failed bootstrap is taken back in the store.
    private var exit: String?

    package init() {}

    /// Other data has taken the place of what was made.
    mutating func reset() {
        self = BootstrapState()
    }

    mutating func exitWhenAbandoned(_ why: String) {
        exit = why
    }

    mutating func takeExit() -> String? {
        defer { exit = nil }
        return exit
    }

    /// What an earlier instance of this agent left on disk.
    mutating func resume(_ version: EntryVersion?) {
        self.version = version
        recorded = version
    }

    /// `initialize` was created, as far as is known.
    mutating func claim() {
        version = nil
        isAwaitingVersion = true
    }

    /// `initialize` was not created, or does not count any more.
    mutating func giveUpClaim() {
        version = nil
        isAwaitingVersion = false
    }

    mutating func see(_ initialize: ClusterView.Initialize) {
        switch initialize {
        case .inProgress(let shown):
            if isAwaitingVersion { version = shown } else if version != shown { version = nil }
        case .identifier(let identifier, _):
            version = nil
            if made?.systemIdentifier == identifier { made = nil }
        case .absent, .invalid:
            version = nil
        }
        isAwaitingVersion = false
    }

    mutating func make(_ control: ControlData, needsScript: Bool) {
        made = control
        self.needsScript = needsScript
    }

    mutating func finishScript() {
        needsScript = false
    }

    mutating func undo(_ undoing: Undoing) {
        self.undoing = undoing
    }

    /// The data is gone from its place. An interrupted bootstrap keeps its `initialize`, to begin again.
    mutating func discard() {
        made = nil
        needsScript = false
        undoing = nil
    }

    /// The version to remember on disk, if that is another than before.
    mutating func takeRecord() -> EntryVersion?? {
        guard recorded != version else { return nil }
        recorded = version
        return .some(version)
    }
}
