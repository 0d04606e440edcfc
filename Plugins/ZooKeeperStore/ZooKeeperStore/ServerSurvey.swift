#if ZooKeeper
    import ClusterModel
    import Dispatch
    import Synchronization
    import SystemServices

    /// What some servers have answered when all were probed at once.
    struct ServerSurvey: Sendable {
        let servers: [ServerAddress]
        /// In the order of the servers.
        let answers: [ServerProbe?]
        /// How long the first answer took; nil if there was none.
        let fastest: Duration?
        /// The name and the real address behind each of ``servers``, as far as they are known.
        var origins: [ServerAddress: Forwarder.Target] = [:]
    }

    extension ServerSurvey {
        private final class Replies: Sendable {
            let ended = DispatchSemaphore(value: 0)
            let probes = Mutex<[ServerAddress: ServerProbe]>([:])
        }

        /// Blocks. A silent server is awaited for the usual time. It gets longer only as far as the others are slow too.
        init(_ servers: [ServerAddress], within usual: Duration, orUpTo longest: Duration) {
            let began = SystemClock.now()
            let replies = Replies()
            for server in servers {
                startBlocking {
                    let probe = ServerProbe.ask(server, within: longest, tick: false)
                    replies.probes.withLock { $0[server] = probe }
                    replies.ended.signal()
                }
            }
            var fastest: Duration?
            for _ in servers {
                let limit = fastest.map { max(usual, $0 * 2) } ?? longest
                guard replies.ended.wait(timeout: .after(began + limit - SystemClock.now())) == .success else { break }
                if fastest == nil, replies.probes.withLock({ !$0.isEmpty }) { fastest = SystemClock.now() - began }
            }
            self.servers = servers
            self.fastest = fastest
            answers = replies.probes.withLock { probes in servers.map { probes[$0] } }
        }

        /// All servers, the leader first and the silent ones last.
        var ordered: [ServerAddress] { ServerProbe.order(servers, answers) }
        /// Those that answer, in that order.
        var alive: [ServerAddress] { Array(ordered.prefix(answers.count { $0 != nil })) }
        /// Those that serve clients, in that order.
        var serving: [ServerAddress] { Array(ordered.prefix(answers.count { $0?.role != nil })) }
        /// What the library should try.
        var offer: [ServerAddress] { alive.isEmpty ? ordered : alive }
        /// Whether most servers run, but none has a leader.
        var showsElection: Bool {
            let all = ofEachServer
            return serving.isEmpty && all.count { $0 != nil } * 2 > all.count
        }

        /// One answer for each server, in no order, for counting a majority.
        ///
        /// A name may stand for several servers, and each may have an address of IPv4 and one of IPv6, whether or not it listens
        /// on both. So a name counts with one family: that in which more servers serve, or else answer.
        var ofEachServer: [ServerProbe?] {
            let probed = zip(servers, answers).map {
                (origin: origins[$0] ?? Forwarder.Target(server: $0, name: $0.host), answer: $1)
            }
            func rank(_ answers: [ServerProbe?]) -> (Int, Int) {
                (answers.count { $0?.role != nil }, answers.count { $0 != nil })
            }
            let names = Dictionary(grouping: probed, by: \.origin.configured)
            return names.values.flatMap { ofName -> [ServerProbe?] in
                let four = ofName.filter { !$0.origin.server.isIPv6 }.map(\.answer)
                let six = ofName.filter(\.origin.server.isIPv6).map(\.answer)
                let better = rank(four) < rank(six) ? six : four
                return better + Array(repeating: nil, count: max(four.count, six.count) - better.count)
            }
        }

        func servers(as role: ServerRole) -> [ServerAddress] {
            zip(servers, answers).filter { $0.1?.role == role }.map(\.0)
        }
    }

    extension DispatchTime {
        static func after(_ time: Duration) -> DispatchTime {
            .now() + .nanoseconds(Int(max(time, .zero).nanosecondsClamped))
        }
    }
#endif
