import ClusterModel
package import HighAvailability

extension SimulatedCluster {
    // MARK: - The story

    package func complain(_ text: String) {
        let known = "ms: " + text
        if violations.count < 20, violations.last?.hasSuffix(known) != true {
            violations.append("\(elapsed.milliseconds) \(known)")
            onLine?("VIOLATION: \(text)")
        }
    }

    package func decisions(_ node: String, _ rule: RuleCode) -> [Decision] {
        lines.filter { $0.node == node && $0.decision.rule == rule }.map(\.decision)
    }

    package func said(_ node: String, _ rule: RuleCode) -> Bool { !decisions(node, rule).isEmpty }

    package func saidAnywhere(_ rule: RuleCode) -> Bool { lines.contains { $0.decision.rule == rule } }

    /// All decisions, one a line. A failing test prints them.
    package func story(last: Int = 80) -> String {
        let text = lines.suffix(last).map { line in
            "\((line.at - SimulatedCluster.origin).milliseconds) \(line.node): \(line.decision.line)"
        }
        return (violations + text + summary).joined(separator: "\n")
    }

    /// The current state of the cluster and of each member, one a line.
    package var summary: [String] {
        let records = (store.promotions?.value.records ?? [:]).sorted { $0.key < $1.key }
        let members = store.members.keys.sorted()
        let head = [
            "at \(elapsed.milliseconds): leader \(leader ?? "none"), members \(members)",
            "\(records.map { "\($0.key): \($0.value)" })",
        ]
        return head
            + all.map { member -> String in
                let world = member.machine?.world
                return
                    "\(member.name): \(world.map { "\($0.lease)" } ?? "no agent") "
                    + "\(String(describing: member.postgres.run)) \(member.postgres.branch) \(member.postgres.lsn) past \(member.postgres.past) "
                    + "marker \(world?.lineage.marker as Any) job \(world?.job?.job.name as Any) "
                    + (member.postgres.standbySlots.map { "standby slots '\($0.inEffect)' " } ?? "")
                    + "session \(world?.store.facts?.id.text ?? "none") sees \(world?.view?.leader as Any)"
            }
    }
}
