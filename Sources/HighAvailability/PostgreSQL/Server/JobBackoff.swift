import ClusterModel

/// How long the agent waits after a copy, a start or another job that has failed.
enum JobBackoff {
    /// Half a second after the first failure, twice as long after each other one, up to 8 s.
    static func pause(after failures: Int, longest: Duration) -> Duration {
        min(.milliseconds(500 << max(0, min(failures - 1, 4))), longest)
    }

    /// The delay after a copy that failed for lack of disk space. Each new attempt can cause a checkpoint on the leader.
    static let withoutRoom: Duration = .seconds(120)
    /// The shortest delay if disk space has been freed since.
    static let afterSpaceWasFreed: Duration = .seconds(5)
    /// The shorter delay if the old data may be removed as soon as another member runs as the primary.
    static let whileOldDataIsNeeded: Duration = .seconds(15)
}
