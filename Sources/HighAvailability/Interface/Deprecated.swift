public import ClusterModel

// Names that earlier releases had.

extension AgentStatus {
    @available(*, deprecated, renamed: "guardCoverage")
    public var fenceState: GuardCoverage {
        get { guardCoverage }
        set { guardCoverage = newValue }
    }

    @available(*, deprecated, renamed: "acceptsNoWrites")
    public var isSilent: Bool {
        get { acceptsNoWrites }
        set { acceptsNoWrites = newValue }
    }
}

extension Event {
    @available(*, deprecated, renamed: "guardServerGone")
    public static var guardSilent: Event { .guardServerGone }
}

extension HealthReport {
    @available(*, deprecated, message: "use flushedAt")
    public var hasUnseenWrites: Bool {
        get { flushedAt == .distantPast }
        set { if newValue { flushedAt = .distantPast } }
    }
}
