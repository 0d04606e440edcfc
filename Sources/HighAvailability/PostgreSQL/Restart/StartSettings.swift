import ClusterModel

/// With which of its settings PostgreSQL starts: the configured ones, or those with which it last ran.
///
/// A setting that looks right may still keep it from starting: memory that the host does not have, a library that is not
/// installed, a port that is taken. Every member would meet the same at its next start, so each goes back by itself.
package struct StartSettings: Hashable, Sendable {
    /// Whether the next start uses the last settings.
    private(set) var usesLast = false
    /// Whether it started with neither. Then the settings are not the reason.
    private(set) var areBlameless = false
    private var isToldLast = false

    package init() {}

    /// A job begins. Returns what the runtime has to know before; nil if it knows.
    mutating func begin(_ job: Job) -> Bool? {
        switch job {
        // A requested restart tries the configured settings again.
        case .restart: change()
        case .start: break
        default: return nil
        }
        guard isToldLast != usesLast else { return nil }
        isToldLast = usesLast
        return usesLast
    }

    /// PostgreSQL did not start. Returns whether the next start tries the last settings instead.
    mutating func fail(hasLast: Bool) -> Bool {
        if usesLast {
            usesLast = false
            areBlameless = true
        } else if hasLast, !areBlameless {
            usesLast = true
        }
        return usesLast
    }

    mutating func succeed() {
        areBlameless = false
    }

    /// The configured settings are others than those that failed, or are to be tried again.
    mutating func change() {
        usesLast = false
        areBlameless = false
    }
}

extension HAMachine {
    /// Decides with which settings PostgreSQL is started after it did not start.
    mutating func tryOtherSettings(after failure: StartFailure) {
        let wasLast = world.server.startSettings.usesLast
        if world.server.startSettings.fail(hasLast: failure.hasLastSettings) {
            record(
                "start.lastSettings", .warning,
                "PostgreSQL did not start with its configured settings: trying those with which it last ran",
                [Fact("failure", failure.text)])
            // Nothing is to be waited for.
            world.jobs.wait(until: .distantPast)
            // A pause is no reason to leave it down after a restart that an operator asked for.
            if world.isPaused { world.server.noteOwnStop(at: world.now) }
        } else if wasLast {
            record(
                "start.configuredSettings", .warning,
                "PostgreSQL did not start with the settings with which it last ran either: returning to the configured ones",
                [Fact("failure", failure.text)])
        }
    }
}
