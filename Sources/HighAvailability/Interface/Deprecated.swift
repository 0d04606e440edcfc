import ClusterModel

// Names that earlier releases had.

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
