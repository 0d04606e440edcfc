#if ZooKeeper
    import ClusterModel
    import PluginInterfaces
    import Testing

    @testable import ZooKeeperStore

    /// When a handle that has seen transaction 100, with a lifetime of 10 s, is given up.
    @Suite struct ZooKeeperRejectionTests {
        private static let behind = ServerProbe(role: .follower, newest: 99)
        private static let level = ServerProbe(role: .leader, newest: 100)
        private static let electing = ServerProbe()

        /// The verdict after each survey, which comes at the given second.
        private func verdicts(_ surveys: (Double, [ServerProbe?])...) -> [ZooKeeperConnection.Death?] {
            var watch = RejectionWatch()
            let start = SystemClock.now()
            return surveys.map { watch.note($1, seen: 100, lifetime: .seconds(10), at: start + .seconds($0)) }
        }

        @Test func aMajorityThatStaysBehindWasSetBack() {
            let two = [Self.behind, Self.behind, nil]
            #expect(verdicts((0, two), (0.4, two), (0.5, two)) == [nil, nil, .setBack])
            #expect(verdicts((0, two), (1, [Self.behind, Self.behind, Self.level]), (2, two)) == [nil, nil, nil])
        }

        @Test func aMajorityThatServesWithoutTheSessionLetsItExpire() {
            let two = [Self.level, Self.behind, nil]
            #expect(verdicts((0, two), (14.9, two), (15, two)) == [nil, nil, .expired])
        }

        @Test func anElectionGivesTheSessionItsLifetimeAgain() {
            let (serving, electing) = ([Self.level, Self.level, nil], [Self.electing, Self.electing, nil])
            #expect(
                verdicts((0, serving), (14, electing), (16, serving), (30, serving), (31, serving))
                    == [nil, nil, nil, nil, .expired])
        }

        @Test(arguments: [behind, level])
        func oneServerOfThreeProvesNothing(_ server: ServerProbe) {
            let one = [server, Self.electing, nil]
            #expect(verdicts((0, one), (1, one), (3600, one)) == [nil, nil, nil])
        }

        /// Each word is an address: the letter of its name, its family, and whether it serves (+), elects (~) or is silent (-).
        @Test(arguments: [
            ("a4+ b4+ c4-", 2, 3), ("a4+ a6- b4+ b6- c4+ c6-", 3, 3), ("a4- a6+ b4+ b6- c4- c6-", 2, 3),
            ("a4+ a6+ b4- c4-", 1, 3), ("a4+ a4- a4-", 1, 3), ("a4+ a4+ a4- a6- a6- a6-", 2, 3),
            ("a4- a4- a4- a6+", 1, 3), ("a6+ b4- c4-", 1, 3), ("a4~ a6+ b4~ b6-", 1, 2),
        ])
        func aServerCountsOnceWhateverItsAddresses(_ addresses: String, serving: Int, all: Int) {
            let survey = survey(addresses)
            #expect(survey.ofEachServer.count { $0?.role != nil } == serving)
            #expect(survey.ofEachServer.count == all)
        }

        @Test func anElectionShowsInOneFamily() {
            #expect(survey("a4~ a6- b4~ b6- c4- c6-").showsElection)
            #expect(!survey("a4~ a6~ b4- c4-").showsElection)
        }

        private func survey(_ addresses: String) -> ServerSurvey {
            let words = addresses.split(separator: " ")
            let entrances = words.indices.map { ServerAddress(host: "127.0.0.1", port: $0 + 1) }
            let targets = words.enumerated().map { number, word in
                let host = word.contains("6") ? "2001:db8::\(number)" : "192.0.2.\(number)"
                return Forwarder.Target(server: ServerAddress(host: host, port: 2181), name: String(word.prefix(1)))
            }
            return ServerSurvey(
                servers: entrances, answers: words.map { ["+": Self.level, "~": Self.electing][$0.suffix(1)] },
                fastest: nil, origins: Dictionary(uniqueKeysWithValues: zip(entrances, targets)))
        }
    }
#endif
