import ClusterModel
import PluginInterfaces
import Synchronization

/// What the installed PostgreSQL said about parameters.
package struct JudgedParameters: Hashable, Sendable {
    package internal(set) var accepted: Set<ServerSetting> = []
    package internal(set) var faults: [ServerSetting: ParameterFault] = [:]

    package init() {}

    func knows(_ setting: ServerSetting) -> Bool { accepted.contains(setting) || faults[setting] != nil }

    /// Leaves out parameters that the installed program has, and the running one lacks.
    package mutating func postpone(_ names: Set<String>) {
        for setting in accepted where names.contains(setting.name) {
            accepted.remove(setting)
            faults[setting] = ParameterFault(
                name: setting.name, value: setting.value,
                reason: "the running server does not have this setting, so it takes effect when PostgreSQL is restarted"
            )
        }
    }
}

/// Remembers what the installed PostgreSQL says about parameters, so that its files can be written at once in a failover.
package final class ParameterJudge: Sendable {
    private struct State {
        var judged = JudgedParameters()
        var nextTry: Instant = .distantPast
    }

    /// An operator may try out many values while the agent runs.
    private static let most = 10_000
    /// How long not to ask again a program that did not answer.
    private static let pause: Duration = .seconds(60)

    private let check: ParameterCheck
    private let state = Mutex(State())

    package init(_ check: ParameterCheck) {
        self.check = check
    }

    /// Judges those that are new. If the server cannot be asked, they are missing in the result, and the reason is returned
    /// once.
    ///
    /// - Parameter again: whether a newer minor release may accept what was refused. If so, all are judged together,
    ///   because some values are invalid only beside others.
    package func judge(
        _ settings: [ServerSetting], again: Bool = false
    ) async -> (judged: JudgedParameters, failure: PostgresError?) {
        let all = Set(settings)
        let (known, mayAsk) = state.withLock { state in
            if again { state.judged.faults = state.judged.faults.filter { all.contains($0.key) } }
            return (state.judged, SystemClock.now() >= state.nextTry)
        }
        let new = again && !known.faults.isEmpty ? all : all.filter { !known.knows($0) }
        guard mayAsk, !new.isEmpty else { return (known, nil) }
        do throws(PostgresError) {
            let faults = try await check.faults(in: new.sorted { ($0.name, $0.value) < ($1.name, $1.value) })
            return state.withLock { state in
                if state.judged.accepted.count + state.judged.faults.count > Self.most {
                    state.judged = JudgedParameters()
                }
                state.judged.accepted.formUnion(new)
                for setting in new { state.judged.faults[setting] = nil }
                for fault in faults {
                    let setting = ServerSetting(fault.name, fault.value)
                    state.judged.accepted.remove(setting)
                    state.judged.faults[setting] = fault
                }
                return (state.judged, nil)
            }
        } catch {
            state.withLock { $0.nextTry = SystemClock.now() + Self.pause }
            return (known, error)
        }
    }
}
