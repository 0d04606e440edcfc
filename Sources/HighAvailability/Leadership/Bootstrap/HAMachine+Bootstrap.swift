import ClusterModel

/// Creates a new cluster, and takes a failed attempt back.
extension HAMachine {
    mutating func finishBootstrap(_ job: Job, _ end: JobEnd, _ failure: String) {
        switch (job, end) {
        case (.bootstrap, .made(let control)):
            world.bootstrap.make(control, needsScript: world.settings.hasPostBootstrap)
            world.server.replaceData(.initialized(control))
        case (.postBootstrap, .done): world.bootstrap.finishScript()
        default:
            if case .useless(let why) = end { world.jobs.noteUselessBackup(why) }
            world.jobs.fail(as: .initdbFailed)
            record("bootstrap.failed", .warning, "the bootstrap failed: \(failure)")
            world.bootstrap.undo(.failed(failure))
        }
    }

    mutating func registerBootstrap(_ control: ControlData) {
        guard let version = world.bootstrap.version, let view = world.view,
            !world.store.isCommitting(.registerBootstrap)
        else { return }
        var change = world.registration(control, view)
        change.conditions += world.leaderIsOurs(world.term?.fence) + [.initializeVersion(version)]
        commit(change, .registerBootstrap)
    }

    /// The data of a failed bootstrap was moved aside. `initialize` is removed last, and then another member may begin.
    mutating func abandonBootstrap() {
        guard case .failed(let why)? = world.bootstrap.undoing else { return world.bootstrap.discard() }
        let version = world.bootstrap.version
        world.bootstrap.discard()
        world.bootstrap.giveUpClaim()
        // The agent would be started again, and would restore the same backup, again and again.
        let exits = !world.stopping.isAsked && world.jobs.uselessBackup == nil
        if let version {
            // The agent exits after the store has answered, because a key that stays there would keep all members
            // waiting.
            if exits { world.bootstrap.exitWhenAbandoned("the bootstrap failed: \(why)") }
            commit(ClusterChange(if: [.initializeVersion(version)], [.removeInitialize]), .abandonBootstrap)
        } else if exits {
            leave(1, "the bootstrap failed: \(why)")
        }
    }
}

extension World {
    /// The keys that make a new cluster known.
    func registration(_ control: ControlData, _ view: ClusterView) -> ClusterChange {
        var change = ClusterChange(if: [], [.putInitialize(control.systemIdentifier)])
        guard view.configuration == nil else { return change }
        change.add(.putConfiguration(configurationOfNewCluster), if: .configurationVersion(view.configurationVersion))
        return change
    }
}

// MARK: - Intentions

extension HAMachine {
    /// The steps of a new cluster.
    mutating func carryOutBootstrap(_ intention: Intention) -> Bool {
        switch intention {
        case .beginInitialize:
            if !world.store.isCommitting(.initialize), !world.bootstrap.isAwaitingVersion {
                commit(ClusterChange(if: [.initializeAbsent], [.beginInitialize]), .initialize)
            }
        case .registerBootstrap(let control): registerBootstrap(control)
        case .undoBootstrap(let undoing):
            world.bootstrap.undo(undoing)
            return true
        default: break
        }
        return false
    }
}
