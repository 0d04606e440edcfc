import ClusterHarness
import Foundation
import TestServers
import Testing

/// New copies of the data: on small disks, on several disks, and killed half-way.
@Suite(.serialized) struct CopyTests {
    private static let smallDisks = SmallDisk.obstacle() == nil

    /// What copies leave beside the data.
    private static func leftovers(_ places: String...) -> [String] {
        places.flatMap { place in
            ((try? FileManager.default.contentsOfDirectory(atPath: place)) ?? []).filter {
                $0.contains(".clone") || $0.contains(".diverged-")
            }
        }
    }

    private static func copying(_ cluster: TestCluster) -> pid_t? {
        cluster.processes().first {
            describeProcess($0).contains("pg_basebackup") && !describeProcess($0).contains("--end-with")
        }
    }

    @Test(
        "Without room for a second copy, the old data goes first, but only if that is allowed",
        .enabled(if: smallDisks, "small disks can only be mounted by root"), .timeLimit(.minutes(30)))
    func noRoom() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        plan.diskBytes = 400 << 20
        try await TestCluster.with(plan) { cluster in
            let leader = try cluster.leader()
            let replica = try #require(cluster.members.first { $0 !== leader })
            try SmallDisk.fill("\(replica.volume)/ballast", leaving: 60 << 20)
            let mark = "\(replica.dataDirectory)/mark"
            try check(FileManager.default.createFile(atPath: mark, contents: nil), "no mark")
            _ = try cluster.matriarch(["reinit", replica.name, "--force"])
            try waitUntil("it says what is missing, and what helps", within: 60) {
                let text = try cluster.matriarch(["list"]).output
                return text.contains("bytes") && text.contains("remove_data_directory_if_copy_does_not_fit")
            }
            try cluster.waitUntilStreams(replica)
            try check(FileManager.default.fileExists(atPath: mark), "the old data is gone")

            let setting = "postgresql.remove_data_directory_if_copy_does_not_fit=true"
            let edited = try cluster.matriarch(["edit-config", "--force", "-s", setting])
            try check(edited.status == 0, edited.output)
            // The first request may come before the new setting.
            try waitUntil("the data is copied again", within: 60, every: 5) {
                if !FileManager.default.fileExists(atPath: mark) { return true }
                _ = try cluster.matriarch(["reinit", replica.name, "--force"])
                return false
            }
            try cluster.waitUntilStreams(replica)
            let left = Self.leftovers(replica.volume)
            try check(left.isEmpty, "left behind: \(left)")
        }
    }

    @Test("A copy ends with its agent, and begins again; it tells how far it is", .timeLimit(.minutes(30)))
    func killed() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        // At this rate, the first copy cannot end by itself while the test waits.
        plan.postgresqlLines = ["  basebackup: [{max-rate: 100kB/s}]"]
        try await TestCluster.with(plan, starts: false) { cluster in
            let (leader, replica) = (cluster.members[0], cluster.members[1])
            try cluster.start(leader)
            try waitUntil("there is a leader", within: 60) { (try? cluster.isWritable(leader)) == true }
            try cluster.start(replica)
            try waitUntil("the list shows the progress", within: 60) {
                let text = try cluster.matriarch(["list"]).output
                return text.contains("creating replica, ") && text.contains(" %, ") && text.contains(" kB/s")
            }
            try cluster.killAgent(replica)
            try waitUntil("pg_basebackup ends with the agent", within: 60) { Self.copying(cluster) == nil }
            try check(!FileManager.default.fileExists(atPath: replica.dataDirectory), "there is half a data directory")

            try cluster.edit(replica, [("100kB/s", "1MB/s")])
            try cluster.start(replica)
            let second = try waitUntil("the copy begins again", within: 60) { Self.copying(cluster) }
            kill(second, SIGKILL)
            try cluster.waitUntilStreams(replica, within: 120)
            let left = Self.leftovers(replica.volume)
            try check(left.isEmpty, "left behind: \(left)")
        }
    }

    @Test("The source of a copy is lost: the copy begins again from the next leader", .timeLimit(.minutes(30)))
    func lostSource() async throws {
        var plan = ClusterPlan(.embedded)
        plan.postgresqlLines = ["  basebackup: [{max-rate: 2M}]"]
        try await TestCluster.with(plan, starts: false) { cluster in
            let (source, next, replica) = (cluster.members[0], cluster.members[1], cluster.members[2])
            try cluster.start(source)
            try waitUntil("there is a leader", within: 60) { (try? cluster.isWritable(source)) == true }
            try cluster.start(next)
            try cluster.waitUntilStreams(next)
            try cluster.start(replica)
            try waitUntil("the copy has begun", within: 60) { Self.copying(cluster) != nil }
            try cluster.killAll(source)
            try waitUntil("\(next.name) leads", within: 60) { (try? cluster.isWritable(next)) == true }
            try cluster.waitUntilStreams(replica, within: 90)
            let left = Self.leftovers(replica.volume)
            try check(left.isEmpty, "left behind: \(left)")
            try cluster.start(source)
            try cluster.waitUntilHealthy()
        }
    }

    @Test(
        "WAL and a tablespace on disks of their own are copied, and copied again",
        .enabled(if: smallDisks, "small disks can only be mounted by root"), .timeLimit(.minutes(30)))
    func severalDisks() async throws {
        var template = Array("\(SystemEnvironment.workPlace)/space.XXXXXX".utf8CString)
        try #require(mkdtemp(&template) != nil)
        let space = String(decoding: template.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
        defer { try? FileManager.default.removeItem(atPath: space) }
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        let mapping = "{tablespace-mapping: '\(space)=@DIR@/space'}"
        plan.postgresqlLines = ["  basebackup: [{waldir: '@DIR@/wal'}, \(mapping)]"]
        try await TestCluster.with(plan, starts: false) { cluster in
            let (leader, replica) = (cluster.members[0], cluster.members[1])
            let places = ["\(replica.directory)/wal", "\(replica.directory)/space"]
            for place in places {
                try makeDirectory(place, account: cluster.environment.account)
                try cluster.mountDisk(at: place, 200 << 20)
                try FileManager.default.createDirectory(
                    atPath: "\(place)/lost+found", withIntermediateDirectories: true)
            }
            try makeDirectory(space, mode: 0o700, account: cluster.environment.account)
            try cluster.start(leader)
            try waitUntil("there is a leader", within: 60) { (try? cluster.isWritable(leader)) == true }
            _ = try cluster.query(leader, "create tablespace other location '\(space)'")
            _ = try cluster.query(leader, "create table kept tablespace other as select 7 as number")

            // On one host, the leader's own directory would be overwritten.
            let configured = try #require(readText(replica.configuration))
            let member = mapping.replacing("@DIR@", with: replica.directory)
            try writePrivate(
                configured.replacing(", \(member)", with: ""), to: replica.configuration,
                account: cluster.environment.account)
            try cluster.start(replica)
            try waitUntil("it names the setting", within: 60) {
                (readText(replica.log) ?? "").contains("give this member a directory of its own with")
            }
            try cluster.stop(replica)
            try writePrivate(configured, to: replica.configuration, account: cluster.environment.account)

            try cluster.start(replica)
            for _ in 1...2 {
                try cluster.waitUntilStreams(replica)
                try check(linkTarget("\(replica.dataDirectory)/pg_wal") == places[0], "the WAL is elsewhere")
                try check(try cluster.query(replica, "select number from kept") == "7", "the row is not there")
                try waitUntil("nothing is left of the old data", within: 60) {
                    Self.leftovers(replica.volume, places[0], places[1]).isEmpty
                }
                let old = try cluster.query(replica, "select pg_postmaster_start_time()")
                _ = try cluster.matriarch(["reinit", replica.name, "--force"])
                try waitUntil("it is copied again", within: 60) {
                    let new = try? cluster.query(replica, "select pg_postmaster_start_time()")
                    return new != nil && new != old
                }
            }
            try cluster.waitUntilStreams(replica)
        }
    }
}
