/// When base backups are made, and how long they stay: the section `backup` of the dynamic configuration.
public struct BackupPlan: Hashable, Sendable {
    /// When backups are made in `wal_archive`; nil: only an operator makes them.
    public var schedule: BackupSchedule?
    /// So many of the newest stay; nil: no rule.
    public var keep: Int?
    /// Recovery to any moment of this last time stays possible; nil: no rule.
    public var keepFor: Duration?
    public var jobs: [BackupJob] = []
    /// Where the backups of ``schedule`` run, and for how long at most.
    public var prefersStandby = true
    public var timeout = SettingsTable.duration("backup.timeout")

    public init(schedule: BackupSchedule?, keep: Int? = nil, keepFor: Duration? = nil) {
        self.schedule = schedule
        self.keep = keep
        self.keepFor = keepFor
    }

    /// ``jobs``, after the job that carries out ``schedule``.
    public var allJobs: [BackupJob] {
        guard let schedule else { return jobs }
        var command = "matriarch backup create -c {config} --member={name}"
        if let keep { command += " --keep=\(keep)" }
        if let keepFor { command += " --keep-for=\(keepFor.components.seconds)s" }
        var name = "wal_archive"
        while jobs.contains(where: { $0.name == name }) { name += "_" }
        var job = BackupJob(name, schedule, command, prefersStandby: prefersStandby, timeout: timeout)
        job.isBuiltIn = true
        return [job] + jobs
    }
}

/// A command that one member runs on a schedule: a backup, or a rehearsal of its restore.
public struct BackupJob: Hashable, Sendable {
    public var name: String
    public var schedule: BackupSchedule
    /// With its placeholders.
    public var command: String
    public var prefersStandby: Bool
    public var timeout: Duration
    /// Whether its success does not count as a backup.
    public var isRehearsal = false
    /// Whether it makes a backup in `wal_archive`, which itself shows the last one and refuses a second one at a time.
    public var isBuiltIn = false

    /// The greatest number of jobs.
    public static let limit = 16

    public init(_ name: String, _ schedule: BackupSchedule, _ command: String, prefersStandby: Bool, timeout: Duration)
    {
        self.name = name
        self.schedule = schedule
        self.command = command
        self.prefersStandby = prefersStandby
        self.timeout = timeout
    }

    /// Why a command would not do what it says, because jobs run without a shell; nil if it would.
    ///
    /// `echo x | gzip` would succeed without a backup, and the word `PASSWORD=x` would be reported as a program.
    package static func flaw(of command: String) -> String? {
        let program = command.drop(while: \.isWhitespace).prefix { !$0.isWhitespace }
        let needsShell = "needs a shell: put it into a script, or use sh -c '...'"
        if program.contains("=") { return needsShell }
        var quote: Character?
        var isEscaped = false
        for character in command {
            if isEscaped || character == "\\" && quote != "'" {
                isEscaped.toggle()
            } else if quote != nil {
                if character == quote { quote = nil }
            } else if "'\"".contains(character) {
                quote = character
            } else if "|&;<>`$".contains(character) {
                return needsShell
            }
        }
        return quote != nil || isEscaped ? "ends within quotes or after a backslash" : nil
    }

    public static func isValid(name: String) -> Bool {
        (1...63).contains(name.utf8.count)
            && name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_".contains($0)) }
    }
}

/// The five fields of cron, in UTC because members may have different time zones: `0 3 * * *` is every night at three.
public struct BackupSchedule: Hashable, Sendable {
    private var minutes: Set<Int64>
    private var hours: Set<Int64>
    private var days: Set<Int64>
    private var months: Set<Int64>
    private var weekdays: Set<Int64>
    /// As in cron: if both days are restricted, one of them is enough.
    private var needsBothDays: Bool

    /// Nil if this is no schedule. Numbers, `*`, ranges, lists and steps; names of days and months are not known.
    public init?(_ text: String) {
        let fields = text.split(whereSeparator: \.isWhitespace)
        guard fields.count == 5, let minutes = Self.values(fields[0], 0...59),
            let hours = Self.values(fields[1], 0...23),
            let days = Self.values(fields[2], 1...31), let months = Self.values(fields[3], 1...12),
            let weekdays = Self.values(fields[4], 0...7)
        else { return nil }
        self.minutes = minutes
        self.hours = hours
        self.days = days
        self.months = months
        // 7 is Sunday too.
        self.weekdays = Set(weekdays.map { $0 % 7 })
        needsBothDays = fields[2].hasPrefix("*") || fields[4].hasPrefix("*")
    }

    private static func values(_ field: Substring, _ range: ClosedRange<Int64>) -> Set<Int64>? {
        var values: Set<Int64> = []
        for part in field.split(separator: ",", omittingEmptySubsequences: false) {
            let halves = part.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
            let ends = halves[0].split(separator: "-", maxSplits: 1, omittingEmptySubsequences: false)
            guard let step = halves.count == 2 ? Int64(halves[1]) : 1, step > 0 else { return nil }
            var span = range
            if halves[0] != "*" {
                guard let first = Int64(ends[0]), let last = Int64(ends[ends.count - 1]), first <= last,
                    range.contains(first), range.contains(last)
                else { return nil }
                span = first...(ends.count == 1 && halves.count == 2 ? range.upperBound : last)
            }
            values.formUnion(span.filter { ($0 - span.lowerBound) % step == 0 })
        }
        return values
    }

    /// The latest moment up to now at which a backup was due; nil if there was none in eight years.
    public func lastDue(at now: WallTime) -> WallTime? {
        let minute = floorDivide(now.seconds, 60)
        let today = floorDivide(minute, 24 * 60)
        for day in stride(from: today, to: today - 8 * 366, by: -1) where matches(day: day) {
            let latest = day == today ? minute - today * 24 * 60 : 24 * 60 - 1
            let times = hours.flatMap { hour in minutes.map { hour * 60 + $0 } }
            if let time = times.filter({ $0 <= latest }).max() { return WallTime(seconds: (day * 24 * 60 + time) * 60) }
        }
        return nil
    }

    /// The moment before that one. A backup that is older has been missed, and is not just late.
    public func dueBeforeLast(at now: WallTime) -> WallTime? {
        lastDue(at: now).flatMap { lastDue(at: $0 + .seconds(-60)) }
    }

    private func matches(day number: Int64) -> Bool {
        let (_, month, day) = civil(fromDays: number)
        guard months.contains(month) else { return false }
        // 1 January 1970 was a Thursday.
        let isWeekday = weekdays.contains(((number + 4) % 7 + 7) % 7)
        return needsBothDays ? days.contains(day) && isWeekday : days.contains(day) || isWeekday
    }
}
