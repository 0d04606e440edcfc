import ClusterModel

extension HAMachine {
    /// Does what a rule wants. Returns true if another rule may have an answer now. Each feature carries out its own intentions.
    mutating func perform(_ intention: Intention) -> Bool {
        switch intention {
        case .nothing: false
        case .exit, .leaveRunning, .leave: carryOutExit(intention)
        case .elect(let step): carryOut(step)
        case .restore(let step): carryOut(step)
        case .release, .endTerm, .abandonTerm, .suspendTerm, .giveUpKey:
            carryOutLease(intention)
        case .stepDown(let resignation): resign(resignation)
        case .stay(let stay): noteStay(stay)
        case .obeyOrder: obeyOrder()
        case .stopIsolated: stopIsolated()
        case .returnToZone(let candidate): returnToZone(candidate)
        case .nameCandidate(let candidate): nameCandidate(candidate)
        case .startJob, .cancelJob, .abandonJob, .leaveOut, .retryCommands, .refuseRestart, .copySlots, .stopServer:
            carryOutJob(intention)
        case .stopDiverged, .copyAgain, .demote, .stopTwin, .stopForked, .stopPromoted, .disown, .avoidUpstream,
            .seekRewindTurn:
            carryOutRejoin(intention)
        case .beginInitialize, .registerBootstrap, .undoBootstrap:
            carryOutBootstrap(intention)
        case .runPrePromote, .beginPromotion, .promote, .failPromotion, .repeatPromotion: carryOutPromotion(intention)
        case .beginHandover, .handOver, .handOverKey, .cancelHandover, .clearFailover, .lastSteps,
            .stopForHandover, .stopAgain, .confirmHandover, .askCandidate, .giveUpCandidate, .askLagging,
            .releaseToCandidate, .takeBack:
            carryOutHandover(intention)
        }
    }
}
