/// What decides whether a primary that was shut down cleanly continues its timeline.
public struct DirectStartFacts: Hashable, Sendable {
    public enum Archive: Hashable, Sendable {
        /// No archive has anything after the shutdown, or there is no archive that a member could read.
        case hasNothingLater
        /// This file shows that a server has continued from the shutdown before, so the data has gone back in time.
        case has(String)
        /// An archive was not asked, cannot be read, or has not responded in time.
        case unknown
    }

    public var hasUnloggedTables: Bool
    public var archive: Archive

    public init(hasUnloggedTables: Bool, archive: Archive) {
        self.hasUnloggedTables = hasUnloggedTables
        self.archive = archive
    }
}
