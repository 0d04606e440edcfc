#if ZooKeeper
    import SystemServices
    import ClusterModel
    import PluginInterfaces

    extension ZooKeeperClusterStore {
        func findings(within limit: Duration) async -> [StoreFinding] {
            async let logins = loginFindings(within: limit)
            async let access = accessFindings(within: limit)
            async let tenancy = tenancyFindings(within: limit)
            return await serverFindings(within: limit) + logins + access + tenancy
        }

        private func serverFindings(within limit: Duration) async -> [StoreFinding] {
            await currentConnection?.readAnnouncement(within: min(limit, .seconds(2)))
            guard let outdated = await blocking({ [route] in route.outdatedHosts() }) else {
                return await findings(of: route.servers, within: limit)
            }
            return await [outdated] + findings(of: route.announced, within: limit)
        }

        private func findings(of servers: [ServerAddress], within limit: Duration) async -> [StoreFinding] {
            if route.isEncrypted {
                // The status commands work only without TLS; the session shows whether the servers are usable.
                return [
                    StoreFinding(
                        .fine, "\(servers.count) ZooKeeper servers with TLS; their roles are not checked")
                ] + [Self.election(nil)]
                    + (route.trouble.map { [Self.judge(trouble: $0)] } ?? [])
            }
            let share = min(limit, .seconds(2))
            let withTLS = route.serversWithTLS
            let answers = await blocking {
                servers.map { server in
                    // A server may listen on only one of the two families.
                    let all = server.resolved()
                    let places = [all.first, all.first { $0.isIPv6 != all[0].isIPv6 }].compactMap(\.self)
                    var probe: ServerProbe?
                    for place in places where probe == nil {
                        probe = ServerProbe.ask(place, within: share, tick: true)
                    }
                    return ServerAnswer(
                        name: server.description, probe: probe, isKnown: !all.isEmpty, usesTLS: withTLS.contains(server)
                    )
                }
            }
            let isAlone = answers.contains { $0.probe?.role == .standalone }
            let silence = answers.compactMap(\.probe).compactMap { probe in
                probe.tick.flatMap { tick in probe.syncLimit.map { tick * $0 } }
            }.max()
            return Self.judge(answers, tick: settings.tick) + (isAlone ? [] : [Self.election(silence)])
        }

        /// Why there is no TLS connection to some servers.
        static func judge(trouble: String) -> StoreFinding {
            StoreFinding(
                .warning, trouble,
                // A reason that has to do with certificates includes its remedy.
                remedy: trouble.contains("certificate")
                    ? nil
                    : "check that the server is running, and that this host can reach its secureClientPort")
        }

        /// What the loss of ZooKeeper's leader costs, if its followers wait so long for it; nil if that is not known.
        static func election(_ silence: Duration?) -> StoreFinding {
            let time = silence.map { "\($0.milliseconds) ms" } ?? "10 s with ZooKeeper's usual settings"
            return StoreFinding(
                .fine,
                "if the host of ZooKeeper's leader is lost, no failover is possible for syncLimit times tickTime (\(time))",
                remedy: silence ?? .seconds(10) <= .seconds(3)
                    ? nil
                    : "docs/tasks/zookeeper.md has settings with 2.5 s, "
                        + "which the Ansible collection gives a new ensemble")
        }

        /// One server's answer.
        struct ServerAnswer: Hashable, Sendable {
            var name: String
            var probe: ServerProbe?
            /// Whether its name can be resolved.
            var isKnown = true
            var usesTLS = false
        }

        /// - Parameter tick: `tick_time`, if configured.
        static func judge(_ answers: [ServerAnswer], tick: Duration?) -> [StoreFinding] {
            var found = answers.map(judge)
            found += judgeTimes(answers, tick: tick)
            if answers.contains(where: { $0.probe?.role == .standalone }) {
                found.append(
                    StoreFinding(
                        .warning, "there is one ZooKeeper server: if it fails, no member can be the leader",
                        remedy: "run an ensemble of three, or five"))
            } else if answers.count < 3 {
                found.append(
                    StoreFinding(
                        .warning, "zookeeper.hosts contains only \(answers.count) of the ensemble's servers",
                        remedy: "add all of them, so that the agent can use the others when these fail. If there are "
                            + "only two, add a third server: an ensemble of two survives no failure"))
            }
            return found
        }

        private static func judge(_ answer: ServerAnswer) -> StoreFinding {
            guard answer.isKnown else {
                return StoreFinding(
                    .warning, "\(answer.name): cannot resolve the host name", remedy: "check zookeeper.hosts")
            }
            if answer.usesTLS, answer.probe == nil {
                return StoreFinding(
                    .warning, "\(answer.name) accepts only TLS on this port", remedy: "set zookeeper.use_ssl: true")
            }
            guard let probe = answer.probe else {
                return StoreFinding(
                    .warning, "\(answer.name) does not answer the command srvr",
                    remedy: "start that server, or allow the command: 4lw.commands.whitelist=srvr,conf")
            }
            let role: String
            switch probe.role {
            case .leader: role = "leads"
            case .standalone: role = "is standalone"
            case .follower: role = probe.isObserver ? "is an observer" : "follows"
            case nil:
                return StoreFinding(
                    .warning, "\(answer.name) does not accept writes because it has no contact with its ensemble",
                    remedy: "check that server's log")
            }
            let tick = probe.tick.map { ", tickTime \($0.milliseconds) ms" } ?? ""
            return StoreFinding(.fine, "ZooKeeper at \(answer.name) \(role)\(tick)")
        }

        /// Which `ttl` the servers allow, as far as they tell (`conf`).
        private static func judgeTimes(_ answers: [ServerAnswer], tick: Duration?) -> [StoreFinding] {
            var found: [StoreFinding] = []
            if let tick, let other = answers.first(where: { $0.probe?.tick.map { $0 != tick } ?? false }),
                let real = other.probe?.tick
            {
                found.append(
                    StoreFinding(
                        .warning,
                        "zookeeper.tick_time is \(tick.milliseconds) ms, but \(other.name) has tickTime "
                            + "\(real.milliseconds): the expiry of a lease is calculated with the wrong value",
                        remedy: "set tick_time to the servers' largest tickTime, or remove it, and restart the agent"))
            }
            let told = answers.compactMap { answer in answer.probe?.lifetimes.map { (answer.name, $0) } }
            guard let (name, limits) = told.first else { return found }
            func text(_ limits: ClosedRange<Duration>) -> String {
                "\(limits.lowerBound.milliseconds) to \(limits.upperBound.milliseconds) ms"
            }
            if let (other, others) = told.first(where: { $0.1 != limits }) {
                found.append(
                    StoreFinding(
                        .warning,
                        "\(name) allows sessions of \(text(limits)), but \(other) of \(text(others)): a lease can become "
                            + "shorter when the agent connects to another server",
                        remedy: "set the same tickTime, minSessionTimeout and maxSessionTimeout on all servers"))
                return found
            }
            found.append(
                StoreFinding(
                    .fine,
                    "ZooKeeper allows a ttl of \(text(limits)). For a longer one, increase maxSessionTimeout. For a "
                        + "shorter one, lower tickTime to a third of the ttl and set maxSessionTimeout to the longest ttl in "
                        + "use, because it is 20 ticks otherwise. Change one server after another"))
            return found
        }
    }
#endif
