import ClusterModel

extension ClusterReport {
    /// The state of the whole cluster, as `list` shows it below its table.
    package var remarks: String {
        var text = ""
        if isPaused { text += " Maintenance mode: on\n" }
        if isFromStore, members.allSatisfy({ $0.status == nil }) {
            text += " No member responds: the table shows the data in the store\n"
        }
        if isFailsafeActive {
            text += " Failsafe mode: active (the store is unreachable; the table may be out of date)\n"
        }
        if let partner, !partner.isHealthy { text += " \(partner.text)\n" }
        if isDemotionPending {
            text +=
                " A demotion of this site is pending: to withdraw it, run matriarch edit-config -s partner.pending=null\n"
        }
        if let remark = restore?.remark { text += " \(remark)\n" }
        for member in missingMembers { text += " \(member.warning): \(member.remedy)\n" }
        for warning in healthWarnings { text += " \(warning)\n" }
        for member in members where !member.keptFromLeadingBy.isEmpty {
            text +=
                " \(member.name) should not be the leader: \(member.keptFromLeadingBy.joined(separator: ", "))"
                + " (see matriarch explain \(member.name))\n"
        }
        for member in members {
            for warning in member.storageWarnings + member.configurationWarnings {
                text += " \(member.name): \(warning)\n"
            }
        }
        for warning in slotWarnings { text += " \(warning.sentences.joined(separator: "\n   "))\n" }
        for zone in zones { text += " \(zone["text"]?.plainText ?? "")\n" }
        text += notes
        var imposed: [String: String] = [:]
        for (name, value) in members.flatMap(\.imposed) { imposed[name] = value }
        for (name, value) in imposed.sorted(by: { $0.key < $1.key }) {
            text += " \(name) stays \(value) as long as the cluster that this one follows has that value\n"
        }
        for warning in outdatedWarnings { text += " \(warning.text): \(warning.remedy)\n" }
        if let remark = rollingRestartRemark { text += " \(remark)\n" }
        if let switchover = scheduledSwitchover {
            text += " Switchover scheduled at: \(switchover["at"]?.plainText ?? "")\n"
            if let from = switchover["from"] { text += "                    from: \(from.plainText)\n" }
            if let to = switchover["to"] { text += "                      to: \(to.plainText)\n" }
            if let site = switchover["site"] { text += "                 to site: \(site.plainText)\n" }
        }
        return text
    }

    /// The remarks that need no attention.
    var notes: String {
        let site = partner.flatMap { $0.isHealthy ? [$0.text] : nil } ?? []
        return (site + healthNotes).map { " \($0)\n" }.joined() + silences
    }

    /// What the leader reports about the partner site.
    package var partner: (text: String, isHealthy: Bool)? {
        guard let status = leader?.status?["x_matriarch"]?["partner"], let text = status["text"]?.string else {
            return nil
        }
        return (text, status["healthy"]?.bool == true)
    }

    /// Statistics for choosing `takeover_after`, from the member that would have replaced a leader most often.
    private var silences: String {
        func number(_ member: Member, _ key: String) -> Int64 { member.silences?[key]?.integer ?? 0 }
        func weight(_ member: Member) -> (Int64, Int64) {
            (number(member, "takeovers"), number(member, "last_days"))
        }
        guard let member = members.max(by: { weight($0) < weight($1) }),
            case let count = number(member, "last_days"), count > 0
        else { return "" }
        let enough = number(member, "takeovers")
        let wrong = number(member, "false_alarms")
        return
            " In the last 7 days \(member.name) lost contact with the leader \(counted(count, "time")) (\(counted(wrong, "false alarm")), "
            + "\(enough) long enough for a takeover), last at \(member.silences?["last_at"]?.plainText ?? "")\n"
    }
}

extension ClusterReport.Member {
    /// `standby_leader` as `Standby Leader`.
    package static func title(of role: String) -> String {
        role.split(separator: "_").map { $0.prefix(1).uppercased() + $0.dropFirst() }.joined(separator: " ")
    }

    /// What tables add to the state: the progress of a copy, and `, stalled`.
    package var stateDetails: String {
        let progress = copyProgress.map { ", " + $0.text } ?? ""
        return health.stall == nil ? progress : progress + ", stalled"
    }

    /// The settings for which a restart is pending: `max_connections: 100->200`.
    package var pendingRestartReasons: String {
        (entry["pending_restart_reason"]?.object?.members ?? []).map { name, value in
            "\(name): \(value["old_value"]?.plainText ?? "")->\(value["new_value"]?.plainText ?? "")"
        }.joined(separator: ", ")
    }
}
