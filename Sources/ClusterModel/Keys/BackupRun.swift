/// The latest run of a ``BackupJob``.
///
/// The leader records one for each job in the key `status`. The member that it has chosen repeats it in its own key, and
/// adds the result there.
public struct BackupRun: Hashable, Sendable {
    public let job: String
    public let isRehearsal: Bool
    public let member: String
    /// By the leader's clock. With the job and the member, it identifies the run.
    public let begunAt: WallTime
    /// Nil while it is running.
    public private(set) var endedAt: WallTime?
    /// Why the last run that has ended failed.
    public private(set) var failure: String?
    /// The number of failures since the last success.
    public private(set) var failures = 0
    /// When the last successful run began.
    public private(set) var succeededAt: WallTime?

    public init(_ job: BackupJob, on member: String, at time: WallTime, after last: BackupRun?) {
        self.job = job.name
        isRehearsal = job.isRehearsal
        self.member = member
        begunAt = Self.storable(time)
        failure = last?.failure
        failures = last?.failures ?? 0
        succeededAt = last?.succeededAt
    }

    public var isRunning: Bool { endedAt == nil }

    /// For messages: `the backup full`.
    public var title: String { "the \(isRehearsal ? "rehearsal" : "backup") \(job)" }

    public func isSame(as other: BackupRun?) -> Bool {
        other?.job == job && other?.member == member && other?.begunAt == begunAt
    }

    /// - Parameter failure: nil if the run has succeeded.
    public func ended(failure: String?, at time: WallTime) -> BackupRun {
        var run = self
        run.endedAt = Self.storable(time)
        run.failure = failure.map(Self.storable)
        (run.failures, run.succeededAt) = failure == nil ? (0, begunAt) : (min(failures + 1, Self.most), succeededAt)
        return run
    }

    private static let most = 1_000_000

    /// Rounded as in the store, so that a run equals itself when it is read again.
    private static func storable(_ time: WallTime) -> WallTime {
        WallTime(microseconds: time.microseconds / 1000 * 1000)
    }

    private static func storable(_ text: String) -> String { String(text.unicodeScalars.prefix(400)) }

    public var json: JSONValue {
        func text(_ time: WallTime?) -> JSONValue? { time.map { .string($0.iso8601(fractionDigits: 3)) } }
        var object: JSONObject = ["job": .string(job), "member": .string(member)]
        if isRehearsal { object["rehearsal"] = true }
        object["begun"] = text(begunAt)
        object["ended"] = text(endedAt)
        object["succeeded"] = text(succeededAt)
        object["failure"] = failure.map(JSONValue.string)
        if failures > 0 { object["failures"] = .integer(Int64(failures)) }
        return .object(object)
    }

    init?(json: JSONValue) {
        func time(_ key: String) -> WallTime? { json[key]?.string.flatMap { WallTime.parse($0)?.time } }
        guard let job = json["job"]?.string, BackupJob.isValid(name: job), let member = json["member"]?.string,
            let begunAt = time("begun")
        else { return nil }
        self.job = job
        isRehearsal = json["rehearsal"]?.bool == true
        self.member = member
        self.begunAt = begunAt
        endedAt = time("ended")
        succeededAt = time("succeeded")
        failure = json["failure"]?.string.map(Self.storable)
        failures = min(max(Int(clamping: json["failures"]?.integer ?? 0), 0), Self.most)
    }

    /// Reads a list of runs, and omits those that are not valid.
    public static func all(in json: JSONValue?) -> [BackupRun] {
        json?.array?.prefix(BackupJob.limit + 1).compactMap(BackupRun.init(json:)) ?? []
    }
}
