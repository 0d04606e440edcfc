public import ClusterModel

/// What callback scripts are being told, still have to be told, and were told last.
public struct CallbackReport: Sendable {
    /// What became of an event.
    public enum Outcome: String, Hashable, Sendable, CaseIterable {
        case succeeded
        /// A script exited with another status than 0, or could not be started.
        case failed
        case timedOut = "timed_out"
        /// The script was ended because a newer event had waited long enough.
        case ended
        /// Not told, because too many newer events were waiting.
        case dropped
        /// Not told after a restart of the agent, because this member no longer leads.
        case outdated
    }

    /// A callback that runs or has run.
    public struct Run: Sendable {
        /// The event as scripts get it.
        public var event: JSONObject
        public var startedAt: Instant
        /// Nil while it runs.
        public var took: Duration?
        /// Nil while it runs.
        public var outcome: Outcome?
        /// What failed, in words.
        public var failure: String?
        /// The last lines that the scripts printed.
        public var output: [String]

        public init(event: JSONObject, startedAt: Instant) {
            self.event = event
            self.startedAt = startedAt
            self.output = []
        }
    }

    public struct Count: Hashable, Sendable {
        public var action: String
        public var outcome: Outcome
        public var number: UInt64

        public init(action: String, outcome: Outcome, number: UInt64) {
            self.action = action
            self.outcome = outcome
            self.number = number
        }
    }

    /// At most one reload and one other event.
    public var running: [Run] = []
    /// Oldest first.
    public var waiting: [JSONObject] = []
    /// Oldest first, since the agent started.
    public var last: [Run] = []
    /// Since the agent started.
    public var counts: [Count] = []

    public init() {}

    /// How the last callback that told a role has failed, unless the next one is running.
    var lastFailure: String? {
        guard running.isEmpty, let run = last.last(where: { $0.event["action"] != "on_reload" }),
            run.outcome == .failed || run.outcome == .timedOut
        else { return nil }
        return run.failure
    }

    /// The document of `GET /callbacks`.
    ///
    /// - Parameter showsOutput: scripts may print secrets, so only those who may change the cluster read it.
    public func document(now: Instant, showsOutput: Bool) -> JSONObject {
        func entry(_ run: Run) -> JSONValue {
            var entry = run.event
            entry["seconds"] = .number(Double((run.took ?? now - run.startedAt).milliseconds) / 1000)
            if let outcome = run.outcome { entry["outcome"] = .string(outcome.rawValue) }
            if let failure = run.failure { entry["failure"] = .string(failure) }
            if showsOutput { entry["output"] = .array(run.output.map(JSONValue.string)) }
            return .object(entry)
        }
        return [
            "running": .array(running.map(entry)), "waiting": .array(waiting.map(JSONValue.object)),
            "last": .array(last.map(entry)),
        ]
    }
}
