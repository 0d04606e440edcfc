#if ZooKeeper
    import ClusterModel
    import Dispatch
    import PluginInterfaces
    import Synchronization

    /// How soon a session reconnects.
    ///
    /// When ZooKeeper loses its leader, all servers drop all clients. The library would try each server twice a second, and
    /// thousands of such clients delay the election. So it gets no servers until it is this client's turn.
    extension ZooKeeperConnection {
        struct Turn: Hashable {
            /// The lost connection.
            var generation: Int
            var due: Instant
            var election: Election?
        }

        struct Election: Hashable {
            /// Only these are probed, because a silent server would delay each survey.
            var servers: [ServerAddress]
            /// When all servers are considered again.
            var until: Instant
        }

        /// Nil for a client that does not wait.
        var pace: ReconnectPace? {
            guard let expectsLease = route.expectsLease, hasChoice(state.withLock { $0.servers }) else { return nil }
            return ReconnectPace(lifetime: granted ?? asked, expectsLease: expectsLease)
        }

        func reconnectInTurn(after generation: Int) {
            queue.async { [self] in
                guard let pause = pace?.first, pause > .zero, phase == .disconnected else {
                    return reconnect(after: generation)
                }
                waitForTurn(after: generation, atMost: pause)
            }
        }

        /// Begins to wait, and returns true, if the servers are electing a leader.
        func waitsForElection(_ survey: ServerSurvey, after generation: Int) -> Bool {
            // A server that has never told its role may serve although the probe does not show it.
            let mayWait = state.withLock { $0.phase == .disconnected && $0.generation == generation && $0.isRoleKnown }
            guard mayWait, survey.showsElection, let pace else { return false }
            waitForTurn(
                after: generation, atMost: pace.duringElection(probeTook: survey.fastest ?? .zero),
                during: Election(servers: survey.alive, until: SystemClock.now() + pace.lifetime / 4))
            return true
        }

        private func waitForTurn(after generation: Int, atMost longest: Duration, during election: Election? = nil) {
            let pause = longest * Double.random(in: 0...1)
            let turn = Turn(generation: generation, due: SystemClock.now() + pause, election: election)
            let handle = state.withLock { state in
                state.turn = turn
                return state.handle
            }
            handle?.withdrawServers()
            queue.asyncAfter(deadline: .after(pause)) { [self] in
                if state.withLock({ $0.turn == turn }) { takeTurn() }
            }
        }

        /// Makes up for what a session without a lease has put off. Runs on the queue.
        func hurry() {
            let now = state.withLock { $0 }
            if now.turn != nil { return takeTurn() }
            if now.phase == .disconnected { offerServers() }
            askRole(now.generation)
        }

        private func takeTurn() {
            guard let turn = state.withLock({ $0.turn.take() }), !phase.hasEnded else { return }
            if turn.election == nil, route.expectsLease == false, let servers = otherServersFirst {
                return resume(with: servers, after: turn.generation)
            }
            let began = SystemClock.now()
            guard let election = turn.election, began < election.until, let pace else {
                let resolved = route.addresses()
                let survey = route.survey((resolved.isEmpty ? state.withLock { $0.servers } : resolved).shuffled())
                if !waitsForElection(survey, after: turn.generation) { resume(with: survey, after: turn.generation) }
                return
            }
            let survey = ServerSurvey(election.servers.shuffled(), within: route.probeLimit, orUpTo: pace.lifetime / 10)
            guard survey.serving.isEmpty else { return resume(with: survey, after: turn.generation) }
            let pause = pace.duringElection(probeTook: survey.fastest ?? SystemClock.now() - began)
            waitForTurn(after: turn.generation, atMost: pause, during: election)
        }

        /// For an attempt without probes, each of which costs a server as much as a connect. Nil if the servers have changed.
        private var otherServersFirst: [ServerAddress]? {
            let now = state.withLock { $0 }
            let others = now.offered.filter { $0 != now.server }.shuffled()
            return now.mayMeetStrangers || others.isEmpty ? nil : others + now.offered.filter { $0 == now.server }
        }

        private func resume(with survey: ServerSurvey, after generation: Int) {
            resume(
                with: route.expectsLease == true ? survey.offer : survey.offer.reversed(), after: generation,
                probeTook: survey.fastest)
        }

        private func resume(with servers: [ServerAddress], after generation: Int, probeTook: Duration? = nil) {
            state.withLock { $0.offered = servers }
            // Also if a connect was reported meanwhile: the library has dropped that connection.
            connectAnew(to: servers)
            watchOver(generation: generation, probeTook: probeTook)
        }
    }
#endif
