import ClusterModel
import ConfigurationTree
import PluginInterfaces
import Synchronization
import SystemServices

/// A login for which several calls wait.
///
/// etcd forgets its tokens when it restarts, and checks a password slowly on purpose. So all calls to a server share
/// one login, which goes on when a call's time is up.
final class SharedLogin: Sendable {
    typealias Outcome = Result<Secret?, GatewayFailure>

    static let limit = Duration.seconds(10)

    /// Later calls begin another login, because this one's connection may be dead.
    let sharedUntil = SystemClock.now() + .milliseconds(1500)

    let result = OneShot<Outcome>()

    /// Nil if the deadline comes first, or the caller is cancelled.
    func outcome(until deadline: Instant) async -> Outcome? {
        await withDeadline(deadline - SystemClock.now()) { [result] in await result.value }
    }
}

extension EtcdCluster {
    /// The current token; nil if the cluster has no users. Logs in if necessary.
    func token(at endpoint: Endpoint, until deadline: Instant) async throws(GatewayFailure) -> Secret? {
        let (token, login) = state.withLock { state -> (Secret?, SharedLogin?) in
            guard let name = state.settings.username, let password = state.settings.password else {
                return (nil, nil)
            }
            if state.token != nil || state.isWithoutUsers { return (state.token, nil) }
            if let running = state.logins[endpoint], SystemClock.now() < running.sharedUntil {
                return (nil, running)
            }
            let login = SharedLogin()
            let http = state.http
            state.logins[endpoint] = login
            // It belongs to no call, and ends by its own limit.
            Task {
                self.end(login, at: endpoint, by: http, await Self.logIn(name, password, at: endpoint, by: http))
            }
            return (nil, login)
        }
        guard let login else { return token }
        guard let outcome = await login.outcome(until: deadline) else {
            throw GatewayFailure(
                stage: .notSent, message: "\(endpoint) did not respond to the authentication request in time",
                isTimeout: true)
        }
        return try outcome.get()
    }

    private func end(
        _ login: SharedLogin, at endpoint: Endpoint, by http: GatewayClient, _ outcome: SharedLogin.Outcome
    ) {
        state.withLock { state in
            // A reload may have brought another user.
            guard state.http === http else { return }
            if state.logins[endpoint] === login { state.logins[endpoint] = nil }
            if case .success(let token) = outcome {
                state.token = token
                state.isWithoutUsers = token == nil
            }
        }
        login.result.finish(outcome)
    }

    private static func logIn(
        _ name: String, _ password: Secret, at endpoint: Endpoint, by http: GatewayClient
    ) async -> SharedLogin.Outcome {
        let body: JSONValue = ["name": .string(name), "password": .string(password.value)]
        do throws(GatewayFailure) {
            let answer = try await http.post(
                "/v3/auth/authenticate", body, at: endpoint, token: nil,
                until: SystemClock.now() + SharedLogin.limit)
            guard let text = answer["token"]?.string, !text.isEmpty, text.utf8.allSatisfy({ $0 > 32 && $0 < 127 })
            else { throw GatewayFailure(stage: .malformed, message: "\(endpoint) sent no usable token") }
            return .success(Secret(text))
        } catch {
            if error.refusal?.kind == .authenticationOff { return .success(nil) }
            // Only the login was sent, not the actual request.
            var failure = error
            if !failure.isCertain { failure.stage = .notSent }
            return .failure(failure)
        }
    }

    func forget(_ token: Secret?) {
        state.withLock { state in
            if state.token == token { state.token = nil }
            state.isWithoutUsers = false
        }
    }
}
