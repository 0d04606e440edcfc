import ClusterHarness
import ClusterModel
import TestServers
import Testing

/// Ordinary acts of operators, half of them with the stock `patronictl`.
@Suite(.serialized) struct OperatorsDayTests {
    private static let patronictl = SystemEnvironment.variable("MATRIARCH_PATRONICTL")

    @Test(
        "An operator's day: what each command promises happens, and no write is lost", .timeLimit(.minutes(30)),
        .enabled(if: patronictl != nil), arguments: StoreKind.interchangeable.filter(\.hasServers))
    func day(store: StoreKind) async throws {
        guard let patronictl = Self.patronictl else { return }
        var plan = ClusterPlan(store, ttl: 10)
        plan.loopWait = 2
        plan.retryTimeout = 2
        try await TestCluster.with(plan) { cluster in
            let day = try OperatorsDay(cluster, patronictl: patronictl)
            day.look()
            day.changeSettings()
            day.restart()
            try day.changeTags()
            day.switchOver()
            day.pause()
            day.changeSlots()
            day.changeSynchronousMode()
            try day.end()
        }
    }
}

/// The acts in their order. Each begins with the cluster that the ones before have left.
extension OperatorsDay {
    private static let later = "2035-01-01T00:00:00+00:00"
    private static let changed = "Configuration changed"

    fileprivate func look() {
        act("the list names the leader", .patronictl, "list demo -f tsv", says: "\(one.postgresPort)\tLeader\trunning")
        {
            try isLeading(one)
        }
        act("the tree has a standby below it", .matriarch, "topology demo", says: "+ \(two.name)") {
            try cluster.query(two, "select sender_port from pg_stat_wal_receiver") == "\(one.postgresPort)"
        }
        act("the configuration is shown", .patronictl, "show-config demo", says: "loop_wait: 2") {
            try ask(two, "/config")["loop_wait"]?.integer == 2
        }
        act("the host is examined", .matriarch, "doctor", says: "the guard runs") {
            try ask(one, "/patroni")["x_matriarch"]?["fence"]?.string == "guarded"
        }
        act("a standby's address", .patronictl, "dsn demo -m \(two.name)", says: "port=\(two.postgresPort)") {
            try !cluster.isWritable(two)
        }
        act(
            "SQL runs on the leader", .matriarch, "query demo --file -", input: "show port",
            says: "\(one.postgresPort)"
        ) {
            try cluster.isWritable(one)
        }
    }

    fileprivate func changeSettings() {
        act(
            "another lag is allowed", .patronictl, "edit-config demo -s maximum_lag_on_failover=2097152 --force",
            says: Self.changed
        ) {
            try ask(two, "/config")["maximum_lag_on_failover"]?.integer == 2_097_152
        }
        act("a parameter goes up", .matriarch, "edit-config demo -p max_connections=120 --force", says: Self.changed) {
            try count("pending_restart") == 3
        }
        act(
            "the pending restarts", .matriarch, "restart demo --pending --force",
            says: "Success: restart on member \(one.name)", within: 30
        ) {
            try isInEffect("max_connections", "120")
        }
        act("a plan right after them", .matriarch, "plan switchover demo", says: "No commit would be lost") {
            try isLeading(one)
        }
        act("a parameter goes down", .patronictl, "edit-config demo -p max_connections=110 --force", says: Self.changed)
        {
            try count("pending_restart") == 3
        }
        // No standby may have less than its primary, so that one begins.
        act(
            "one member restarts", .patronictl, "restart demo \(one.name) --force",
            says: "Success: restart on member \(one.name)"
        ) {
            try isRestarted(one)
        }
        act(
            "the members of a role restart", .patronictl, "restart demo --role replica --force",
            says: "Success: restart on member \(two.name)", within: 30
        ) {
            try isRestarted(two, three) && isInEffect("max_connections", "110")
        }
        act(
            "a wrong value is refused", .matriarch, "edit-config demo -s ttl=soon --force", status: 1,
            says: "nothing was changed"
        ) {
            try ask(two, "/config")["ttl"]?.integer == 10
        }
        func warnings(_ member: TestCluster.Member) throws -> String {
            try ask(member, "/patroni")["x_matriarch"]?["configuration_warnings"]?.serialized() ?? ""
        }
        act(
            "a wrong value that nobody refuses is named", .patronictl, "edit-config demo -s loop_wait=soon --force",
            says: Self.changed
        ) {
            try cluster.members.allSatisfy { try warnings($0).contains("loop_wait") }
        }
        act("it is corrected", .matriarch, "edit-config demo -s loop_wait=2 --force", says: Self.changed) {
            try cluster.members.allSatisfy { try warnings($0).isEmpty }
        }
    }

    fileprivate func restart() {
        act(
            "all members restart", .patronictl, "restart demo --force",
            says: "Success: restart on member \(one.name)", within: 30
        ) {
            try isRestarted(one, two, three)
        }
        schedule("a restart at a set time", "restart demo \(three.name)", says: "scheduled at") { _ in
            try isRestarted(three)
        }
        schedule(
            "a restart whose condition is not met", "restart demo \(three.name) --pg-version 13.0", says: "scheduled at"
        ) { time in
            try wallNow() > time + .seconds(1) && isRestarted()
        }
        // Without --force, which would replace one that is left over. The condition counts when the time has come.
        act(
            "restarts at night, if they are needed by then", .matriarch,
            "restart demo --pending --scheduled \(Self.later)", input: "y\n",
            says: "Success: restart on member \(three.name)"
        ) {
            try count("scheduled_restart") == 3
        }
        act(
            "they are cancelled", .patronictl, "flush demo restart --force",
            says: "Success: flush scheduled restart for member \(three.name)"
        ) {
            try count("scheduled_restart") == 0
        }
    }

    fileprivate func changeTags() throws {
        let tags = "tags: {nofailover: true}\n"
        try cluster.edit(three, [("\nbootstrap:\n", "\n\(tags)bootstrap:\n")])
        act(
            "a member gets a tag", .patronictl, "reload demo \(three.name) --force",
            says: "Reload request received for member \(three.name)"
        ) {
            try count("tags") == 1
        }
        act(
            "it cannot be made the leader", .matriarch, "switchover demo --candidate \(three.name) --force", status: 1,
            says: "candidate"
        ) {
            try isLeading(one)
        }
        act("the other one takes over", .patronictl, "switchover demo --force", says: "Successfully switched over to") {
            try isLeading(two)
        }
        try cluster.edit(three, [(tags, "")])
        act(
            "the tag is removed", .matriarch, "reload demo \(three.name) --force",
            says: "Success: reload for member \(three.name)"
        ) {
            try count("tags") == 0
        }
        post(
            "at once the member can lead, and its own agent knows", "/switchover",
            ["leader": .string(two.name), "candidate": .string(three.name)], at: three,
            says: "Successfully switched over to"
        ) {
            try isLeading(three)
        }
        act("the reasons are told", .matriarch, "explain \(three.name) --rule promote", says: "[promote.done]") {
            try cluster.isWritable(three)
        }
        act("the history names the leader", .patronictl, "history demo -f tsv", says: "\t\(three.name)") {
            try isLeading(three)
        }
    }

    fileprivate func switchOver() {
        act(
            "a switchover to a candidate", .patronictl,
            "switchover demo --leader \(three.name) --candidate \(one.name) --force",
            says: "Successfully switched over to"
        ) {
            try isLeading(one)
        }
        func scheduled() throws -> JSONValue? { try ask(two, "/cluster")["scheduled_switchover"] }
        act(
            "a switchover at night", .patronictl,
            "switchover demo --candidate \(two.name) --scheduled \(Self.later) --force", says: "Switchover scheduled"
        ) {
            try scheduled()?["to"]?.string == two.name
        }
        act("it is cancelled", .matriarch, "flush demo switchover", says: "scheduled switchover deleted") {
            try scheduled() == nil
        }
        schedule(
            "a switchover at a set time", "switchover demo --candidate \(two.name)", says: "Switchover scheduled"
        ) { _ in
            try isLeading(two)
        }
        act(
            "a failover to a member", .matriarch, "failover demo --candidate \(one.name) --force",
            says: "Successfully failed over to"
        ) {
            try isLeading(one)
        }
    }

    fileprivate func pause() {
        func paused() throws -> Int {
            try cluster.members.count { try ask($0, "/patroni")["pause"]?.bool == true }
        }
        act("the cluster is paused", .patronictl, "pause demo --wait", says: "cluster management is paused") {
            try paused() == 3
        }
        act(
            "a new copy in the pause", .matriarch, "reinit demo \(three.name) --force --wait",
            says: "Success: reinitialize for member \(three.name)", within: 30
        ) {
            try isCopied(three)
        }
        act("the pause ends", .matriarch, "resume demo --wait", says: "cluster management is resumed") {
            try paused() == 0
                && cluster.members.allSatisfy {
                    try ask($0, "/patroni")["x_matriarch"]?["fence"]?.string == "guarded"
                }
        }
        act(
            "a new copy", .patronictl, "reinit demo \(two.name) --force --wait",
            says: "Success: reinitialize for member \(two.name)", within: 30
        ) {
            try isCopied(two)
        }
    }

    fileprivate func changeSlots() {
        /// Whether every member has these permanent slots.
        func have(_ names: String) throws -> Bool {
            try cluster.members.allSatisfy {
                try cluster.query(
                    $0,
                    "select coalesce(string_agg(slot_name, ' ' order by slot_name), '') from pg_replication_slots "
                        + "where slot_name in ('backup', 'reports')") == names
            }
        }
        // A physical slot needs no settings.
        act(
            "a slot in a section that is new", .matriarch, "edit-config demo --apply - --force",
            input: "slots: {backup: null}\n", says: Self.changed
        ) {
            try have("backup")
        }
        act("one more", .patronictl, "edit-config demo -s slots.reports.type=physical --force", says: Self.changed) {
            try have("backup reports")
        }
        act("none are left", .matriarch, "edit-config demo -s slots=null --force", says: Self.changed) {
            try have("")
        }
    }

    fileprivate func changeSynchronousMode() {
        func names() throws -> String { try cluster.query(try cluster.leader(), "show synchronous_standby_names") }
        func standby() throws -> String? {
            try cluster.list().first { $0["role"]?.string == "sync_standby" }?["name"]?.string
        }
        act(
            "commits wait for a standby", .patronictl, "edit-config demo -s synchronous_mode=true --force",
            says: Self.changed
        ) {
            try !names().isEmpty && standby() != nil
        }
        let other = (try? standby()) == two.name ? three : two
        act(
            "a failover to the other one, for which they do not wait", .patronictl,
            "failover demo --candidate \(other.name) --force", says: "Successfully failed over to"
        ) {
            try isLeading(other)
        }
        act(
            "commits wait for none", .matriarch, "edit-config demo -s synchronous_mode=null --force",
            says: Self.changed
        ) {
            try names().isEmpty && standby() == nil
        }
    }
}
