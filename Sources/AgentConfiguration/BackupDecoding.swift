import ClusterModel
import ConfigurationTree

/// Decodes the section `backup` of the dynamic configuration. A wrong value costs only the job or the rule that it is in.
struct BackupDecoding {
    let section: ConfigurationReader
    /// Of a complaint about a wrong value.
    let severity: ConfigurationComplaint.Severity

    func plan() -> BackupPlan {
        let lost = "no backup is removed"
        let keep = value(section, "keep", lost) { $0.number($1) }
        let age = value(section, "keep_for", lost) { $0.duration($1) }
        // The other rule alone would remove what this one was to keep.
        let isSure = section.has("keep") == (keep != nil) && section.has("keep_for") == (age != nil)
        var plan = BackupPlan(schedule: nil, keep: isSure ? keep : nil, keepFor: isSure ? age : nil)
        let timeout =
            value(section, "timeout", "using the default") { $0.duration($1) }
            ?? SettingsTable.duration("backup.timeout")
        let place = prefersStandby(section)
        let onStandby = place ?? false
        let schedule = schedule(section)
        if !section.has("command") {
            plan.schedule = schedule
            plan.prefersStandby = place ?? true
            plan.timeout = timeout
        } else if let command = command(section), let schedule {
            plan.jobs = [BackupJob("default", schedule, command, prefersStandby: onStandby, timeout: timeout)]
        } else if !section.has("schedule") {
            section.warn("command", "has no effect without backup.schedule")
        }
        for pair in value(section, "jobs", "no job is run", { $1.isMap ? $1.pairs : nil }) ?? []
        where !pair.value.isNull {
            if let job = job(pair, after: plan.jobs, onStandby: onStandby, timeout: timeout) { plan.jobs.append(job) }
        }
        if plan.schedule == nil, plan.jobs.contains(where: { !$0.isRehearsal }) {
            for key in ["keep", "keep_for"] where section.has(key) {
                section.warn(key, "has no effect on the backups of a command; set the retention in the backup tool")
            }
        }
        return plan
    }

    private func job(_ pair: ConfigurationNode.Pair, after others: [BackupJob], onStandby: Bool, timeout: Duration)
        -> BackupJob?
    {
        let path = "\(section.path(of: "jobs")).\(pair.key)"
        func refuse(_ why: String) -> BackupJob? {
            section.complain(severity, at: pair.keyMark, path: path, "\(why); the job is not run")
            return nil
        }
        guard BackupJob.isValid(name: pair.key) else { return refuse("a name has at most 63 letters, digits, - and _") }
        guard others.count < BackupJob.limit else { return refuse("there can be at most \(BackupJob.limit) jobs") }
        guard !others.contains(where: { $0.name == pair.key }) else { return refuse("backup.command has this name") }
        guard pair.value.isMap else { return refuse("expected a mapping with schedule and command") }
        let entry = section.reader(for: pair.value, path: path)
        let flag = value(entry, "rehearsal", Self.notRun) { $1.text.flatMap { ValueText.boolean($0) } }
        let schedule = schedule(entry)
        let given = command(entry)
        let place = prefersStandby(entry)
        let isRehearsal = flag == true
        guard entry.has("schedule") else { return refuse("schedule is missing") }
        guard entry.has("command") || isRehearsal else { return refuse("expected command, or rehearsal: true") }
        guard let schedule, entry.has("command") == (given != nil), entry.has("rehearsal") == (flag != nil) else {
            return nil
        }
        var job = BackupJob(
            pair.key, schedule, given ?? Self.rehearsal,
            prefersStandby: place ?? (isRehearsal || onStandby), timeout: timeout)
        job.isRehearsal = isRehearsal
        return job
    }

    /// In a directory of its own, because an operator may keep or stop a rehearsal in the usual one.
    private static let rehearsal = "matriarch backup rehearse -c {config} --in {datadir}.scheduled-rehearsal"
    private static let notRun = "it is not run"

    private func command(_ reader: ConfigurationReader) -> String? {
        let command = value(reader, "command", Self.notRun) {
            $1.text.flatMap { $0.allSatisfy(\.isWhitespace) ? nil : $0 }
        }
        // The job stays, so that its failures and its overdue backup raise the usual alerts.
        if let flaw = command.flatMap(BackupJob.flaw) { reader.warn("command", "will fail, because it \(flaw)") }
        return command
    }

    private func prefersStandby(_ reader: ConfigurationReader) -> Bool? {
        value(reader, "run_on", "using the default") { row, node in node.text.flatMap(row.word) }.map {
            $0 == "standby"
        }
    }

    private func schedule(_ reader: ConfigurationReader) -> BackupSchedule? {
        guard let node = reader.node("schedule") else { return nil }
        // One such as 30 February is never due.
        if let schedule = node.text.flatMap({ BackupSchedule($0) }), schedule.lastDue(at: WallTime(seconds: 0)) != nil {
            return schedule
        }
        reader.complain(
            severity, at: node.mark, path: reader.path(of: "schedule"),
            "\(node.text.map { "'\($0)'" } ?? "this") is not a schedule such as '0 3 * * *' (minute, hour, day, month, day of "
                + "the week, in UTC); no backups are made")
        return nil
    }

    /// Nil if the key is absent, or, with a complaint, if it is wrong.
    private func value<Value>(
        _ reader: ConfigurationReader, _ key: String, _ consequence: String,
        _ read: (SettingRow, ConfigurationNode) -> Value?
    ) -> Value? {
        guard let node = reader.node(key) else { return nil }
        let row = reader.row(key)
        if let value = read(row, node) { return value }
        reader.complain(severity, at: node.mark, path: reader.path(of: key), "\(row.refusal(of: node)); \(consequence)")
        return nil
    }
}
