#if ZooKeeper
    import ClusterModel
    import Dispatch
    import Synchronization

    /// Which server a session uses.
    ///
    /// A proof through ZooKeeper's leader counts at once, and gives the longest lease (see ``ProofLedger``). So a member that
    /// expects the lease uses that server. All others use a follower.
    extension ZooKeeperConnection {
        struct Placement {
            /// Counts the planned moves. Only the last one is made.
            var plans = 0
            /// The connection that was left for a better server. If that server does not accept the next one, the session stays
            /// where it is.
            var left: Int?
        }

        func expectationChanged() {
            if route.expectsLease == true { queue.async { self.hurry() } }
            planMove(afterConnecting: false)
        }

        // MARK: Moving

        /// The move comes when an election among the servers or the members is long over, and at another time for each client.
        func planMove(afterConnecting: Bool) {
            guard route.expectsLease != nil, !settings.isBehindProxy else { return }
            let plan = state.withLock { state -> Int? in
                if afterConnecting, state.placement.left == state.generation - 1 { return nil }
                state.placement.plans += 1
                return state.placement.plans
            }
            guard let plan else { return }
            queue.asyncAfter(deadline: .after(settings.settlingTime * Double.random(in: 1...3))) { [weak self] in
                self?.moveToBetterServer(plan)
            }
        }

        private func moveToBetterServer(_ plan: Int) {
            let now = state.withLock { $0 }
            let wanted: ServerRole = route.expectsLease == true ? .leader : .follower
            guard now.placement.plans == plan, case .connected(let generation) = now.phase,
                hasChoice(now.servers)
            else { return }
            guard now.isRoleKnown else {
                askRole(generation)
                return planMove(afterConnecting: false)
            }
            if now.role == wanted { return }
            // A slow ensemble is no time to give up a connection.
            let survey = route.survey(now.servers.shuffled(), within: route.probeLimit)
            guard let target = survey.servers(as: wanted).first(where: route.admits) else {
                // A silent server may be the better one.
                if survey.ofEachServer.contains(where: { $0?.role == nil }) { planMove(afterConnecting: false) }
                return
            }
            let isWanted = state.withLock { state in
                guard state.placement.plans == plan else { return false }
                state.placement.left = generation
                state.offered = survey.serving
                return true
            }
            let servers = [target] + survey.serving.filter { $0 != target }.shuffled()
            if isWanted, !leave(connection: generation, for: servers, onlyIfIdle: true) {
                planMove(afterConnecting: false)
            }
        }
    }
#endif
