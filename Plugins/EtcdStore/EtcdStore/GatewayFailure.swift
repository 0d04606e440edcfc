import ClusterModel
import PluginInterfaces

/// An error that a server returned.
struct Refusal: Hashable, Sendable {
    enum Kind: Hashable, Sendable {
        /// The token is unknown, expired, missing or older than the last change of users: log in again.
        case tokenRefused
        /// The user lacks permission, or the password is wrong.
        case notAuthorized
        /// If the cluster has users, its gateway rejects client certificates with a common name.
        case certificateNamed
        /// The cluster has no users, so there is no login.
        case authenticationOff
        case leaseNotFound
        case tooLarge
        /// The database has reached its quota, which raises the alarm NOSPACE.
        case noSpace
        /// The requested revision has been compacted.
        case compacted
        /// This member cannot answer now; another one may.
        case unfit
        /// The server does not know this call.
        case unknownCall
        /// Any other error because of the request's content.
        case malformedRequest
        /// It may have taken effect, or still may.
        case undecided
    }

    var kind: Kind
    /// The server's message, without secrets.
    var message: String
    /// Whether a write with this answer certainly has no effect, now or later.
    var isCertain: Bool

    /// The server's messages, after "etcdserver: ", and their meaning for a write.
    ///
    /// Anything else may still take effect: a timeout, a change of leader, a server that stops, and also "database
    /// space exceeded", which etcd returns for a write that it applied although it exceeded the quota.
    private static let known: [(text: String, kind: Kind, isCertain: Bool)] = [
        // Checked before the proposal or when it is applied (for auth, the whole proposal is rejected).
        ("invalid auth token", .tokenRefused, true),
        ("revision of auth store is old", .tokenRefused, true),
        ("revision in header is old", .tokenRefused, true),
        ("user name is empty", .tokenRefused, true),
        ("permission denied", .notAuthorized, true),
        ("commonname of client sending a request against gateway", .certificateNamed, true),
        ("authentication failed", .notAuthorized, true),
        ("user name not found", .notAuthorized, true),
        ("authentication is not enabled", .authenticationOff, true),
        ("requested lease not found", .leaseNotFound, true),
        ("request is too large", .tooLarge, true),
        ("too many operations in txn request", .tooLarge, true),
        ("duplicate key given in txn request", .malformedRequest, true),
        ("key is not provided", .malformedRequest, true),
        ("required revision has been compacted", .compacted, true),
        ("required revision is a future revision", .unfit, true),
        ("too many requests", .unfit, true),
        ("rpc not supported for learner", .unfit, true),
        ("not capable", .unfit, true),
        // raft has not accepted it, because this member knows no leader.
        ("raft proposal dropped", .unfit, true),
        ("database space exceeded", .noSpace, false),
        ("no leader", .unfit, false),
        ("not leader", .unfit, false),
        ("leader changed", .unfit, false),
        ("server stopped", .unfit, false),
        ("unhealthy cluster", .unfit, false),
        ("not a primary lessor", .unfit, false),
    ]

    init(status: Int, code: Int?, message: String) {
        self.message = String(message.prefix(300).map { $0.isNewline ? " " : $0 })
        let text = message.lowercased()
        if let match = Self.known.first(where: { text.contains($0.text) }) {
            kind = match.kind
            isCertain = match.isCertain
        } else if code == 12 || (code == nil && (status == 404 || status == 405 || status == 501)) {
            kind = .unknownCall
            isCertain = true
        } else if code == 16 {
            kind = .tokenRefused
            isCertain = true
        } else if code == 7 {
            kind = .notAuthorized
            isCertain = true
        } else if code == 3 {
            // An unreadable request is not proposed.
            kind = .malformedRequest
            isCertain = true
        } else {
            kind = .undecided
            isCertain = false
        }
    }

    func failure(at endpoint: Endpoint) -> GatewayFailure {
        let remedy = message.contains("HTTP request to an HTTPS server") ? "; set etcd3.protocol to https" : ""
        return GatewayFailure(stage: .refused(self), message: "\(endpoint): \(message)\(remedy)")
    }
}

/// Why a call has no usable answer.
struct GatewayFailure: Error, Hashable, Sendable {
    enum Stage: Hashable, Sendable {
        /// Nothing was sent.
        case notSent
        /// The request was sent, at least in part, and its result is unknown.
        case unknown
        case refused(Refusal)
        /// There was an answer, but it is invalid; a write may have taken effect.
        case malformed
    }

    var stage: Stage
    /// What happened and where, without secrets.
    var message: String
    /// The deadline passed, but the connection did not fail.
    var isTimeout = false

    /// Whether a write certainly has no effect.
    var isCertain: Bool {
        switch stage {
        case .notSent: true
        case .refused(let refusal): refusal.isCertain
        case .unknown, .malformed: false
        }
    }

    var refusal: Refusal? {
        if case .refused(let refusal) = stage { return refusal }
        return nil
    }

    /// The error for users of the store.
    func error(_ attempt: String) -> StoreError {
        let text = "cannot \(attempt): \(message)"
        switch stage {
        case .notSent, .unknown: return StoreError(isTimeout ? .timedOut : .unreachable, text)
        case .malformed: return StoreError(.malformed, text)
        case .refused(let refusal):
            switch refusal.kind {
            case .tokenRefused:
                return StoreError(
                    .notAuthorized, text + "; set etcd3.username and etcd3.password to a user of the cluster")
            case .notAuthorized:
                return StoreError(
                    .notAuthorized,
                    text + "; check etcd3.username and etcd3.password, and that a role of the user may read and "
                        + "write everything below the cluster's prefix")
            case .certificateNamed:
                return StoreError(
                    .notAuthorized,
                    text
                        + "; if etcd has users, its gateway accepts only client certificates without a common name: "
                        + "set etcd3.cert to one without CN in its subject")
            case .authenticationOff: return StoreError(.misconfigured, text)
            case .leaseNotFound: return StoreError(.sessionLost, text)
            case .tooLarge: return StoreError(.tooLarge, text)
            case .noSpace:
                return StoreError(
                    .noSpace,
                    text
                        + "; run etcdctl compact, defrag and alarm disarm, and set auto-compaction-retention on the servers"
                )
            case .unknownCall:
                return StoreError(
                    .misconfigured,
                    text + "; this needs etcd 3.4 or later with its JSON gateway (enable-grpc-gateway)")
            case .malformedRequest: return StoreError(.malformed, text)
            case .compacted, .unfit, .undecided: return StoreError(.unreachable, text)
            }
        }
    }
}
