#if ZooKeeper
    import Logging
    import PluginInterfaces
    import Testing

    @testable import ZooKeeperStore

    /// What is taken from `/zookeeper/config`. No test connects to these addresses.
    @Suite struct ZooKeeperAnnouncementTests {
        private func announcement(_ servers: String..., version: String = "100000003") -> EnsembleAnnouncement? {
            let lines = zip(1..., servers).map { "server.\($0)=\($1)\n" }
            return EnsembleAnnouncement(Array((lines.joined() + "version=" + version).utf8))
        }

        private func route(_ hosts: String..., follows: Bool = true) throws -> ServerRoute {
            var settings = ZooKeeperSettings(servers: hosts.compactMap(ZooKeeperSettings.server))
            settings.followsReconfig = follows
            return try ServerRoute(
                settings, access: NodeAccess(settings, stateDirectory: nil),
                logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
        }

        @Test(arguments: [
            ("zk4:2888:3888:participant;0.0.0.0:2181", false, ["zk4:2181"]),
            ("zk4:2888:3888:observer;front4:2182", false, ["front4:2182"]),
            ("zk4:2888:3888;2183", false, ["zk4:2183"]),
            ("zk4:2888:3888|other4:2888:3888:participant", false, ["zk4:2281"]),
            ("[fd00:0:0:0:0:0:0:4]:2888:3888:participant;[0:0:0:0:0:0:0:0]:2181", false, ["fd00:0:0:0:0:0:0:4:2181"]),
            ("zk4:2888:3888:participant;0.0.0.0:2181", true, ["zk4:2281"]),
            ("zk4:2888:3888:participant;127.0.0.1:2181", true, ["zk4:2281"]),
            ("localhost:2888:3888:participant;0.0.0.0:2181", false, []),
            ("0.0.0.0:2888:3888:participant;2181", false, []),
        ])
        func `a server's address for this client`(line: String, isEncrypted: Bool, wanted: [String]) {
            let hosts = [ServerAddress(host: "zk1", port: 2281)]
            #expect(announcement(line)?.addresses(like: hosts, isEncrypted: isEncrypted).map(\.description) == wanted)
        }

        @Test func `an ensemble without reconfig announces nothing`() {
            #expect(announcement("zk1:2888:3888:participant", version: "0") == nil)
            #expect(EnsembleAnnouncement([]) == nil)
        }

        @Test func `damaged announcements and quotas give only valid results`() {
            let whole = Array(
                "server.1=[::4]:2888:3888|a:1:2;b:2181\nversion=1f\n,count=9223372036854775807;countHardLimit=0".utf8)
            for place in whole.indices {
                for byte in Array("=;:[]|\n,-9".utf8) + [0, 0xff] {
                    var damaged = whole
                    damaged[place] = byte
                    let found =
                        EnsembleAnnouncement(damaged)?.addresses(like: [.init(host: "a", port: 1)], isEncrypted: false)
                        ?? []
                    #expect(found.allSatisfy { !$0.host.isEmpty && (1...65535).contains($0.port) }, "\(found)")
                    #expect(
                        Quota(path: "/", limits: damaged, usage: damaged).findings.allSatisfy { $0.grade == .warning })
                }
            }
        }

        /// The first server is configured and announced, the second only announced, and the third only configured. Each letter
        /// says whether it serves, is electing, is down, or belongs to a new ensemble.
        @Test(arguments: [
            ("sss", [1]), ("dss", [2]), ("ess", [2, 1]), ("ees", [1]), ("des", [2]), ("dds", [3]), ("dsn", [2]),
            ("ddn", [1, 2]),
        ])
        func `a retired host is the last resort`(states: String, wanted: [Int]) {
            let answers: [Character: ServerProbe] = [
                "s": ServerProbe(role: .follower, newest: 100), "e": ServerProbe(role: nil),
                "n": ServerProbe(role: .leader, newest: 5),
            ]
            let all = (1...3).map { ServerAddress(host: "zk", port: $0) }
            let choice = ServerChoice(
                configured: [all[0]], announced: [all[0], all[1]], retired: [all[2]], announcedBy: 100)
            let best = choice.best { servers in
                ServerSurvey(
                    servers: servers, answers: servers.map { answers[Array(states)[$0.port - 1]] }, fastest: nil)
            }
            #expect(best.offer.map(\.port) == wanted)
        }

        @Test func `the first announcement must list a configured server`() throws {
            let route = try route("127.0.0.1:1")
            let strangers = announcement("127.0.0.1:8:9;3", "127.0.0.1:8:9;4")
            #expect(!route.learn(strangers) && route.announced.isEmpty)
            #expect(route.learn(announcement("127.0.0.1:8:9;1", "127.0.0.1:8:9;2")) && route.outdatedHosts() == nil)
            #expect(route.learn(strangers) && route.announced.map(\.port) == [3, 4])
            #expect(route.outdatedHosts()?.text.contains("lists 127.0.0.1:1,") == true)
        }

        @Test func `announced servers are kept only for the same hosts, and while the setting is on`() throws {
            let first = try route("127.0.0.1:1", "127.0.0.1:2")
            #expect(first.learn(announcement("127.0.0.1:8:9;1", "127.0.0.1:8:9;3")))
            let saved = try #require(first.savedAnnouncement)
            let later = try [
                route("127.0.0.1:2", "127.0.0.1:1"), route("127.0.0.1:1"),
                route("127.0.0.1:1", "127.0.0.1:2", follows: false),
            ]
            for route in later { route.restore(announcement: saved) }
            #expect(later.map(\.announced.count) == [2, 0, 0])
            try first.replace(ZooKeeperSettings(servers: [ServerAddress(host: "127.0.0.1", port: 5)]))
            #expect(first.savedAnnouncement == nil && first.reserve.isEmpty)
            let proxied = ZooKeeperSettings.read(section(["hosts": "a", "behind_proxy": "true"]), path: "zookeeper")
            #expect(proxied.settings?.followsReconfig == false)
        }
    }
#endif
