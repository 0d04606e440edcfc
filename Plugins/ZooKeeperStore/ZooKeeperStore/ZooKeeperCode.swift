#if ZooKeeper
    /// A result code of ZooKeeper's client, as a value that can be matched without the C library.
    struct ZooKeeperCode: Hashable, Sendable, CustomStringConvertible {
        var rawValue: Int32

        init(_ rawValue: Int32) {
            self.rawValue = rawValue
        }

        static let ok = ZooKeeperCode(0)
        /// The code of the other operations in a failed transaction.
        static let runtimeInconsistency = ZooKeeperCode(-2)
        static let connectionLoss = ZooKeeperCode(-4)
        /// The library could not build the request.
        static let marshallingError = ZooKeeperCode(-5)
        static let operationTimeout = ZooKeeperCode(-7)
        /// The library or the server does not accept this name.
        static let badArguments = ZooKeeperCode(-8)
        static let invalidState = ZooKeeperCode(-9)
        static let noNode = ZooKeeperCode(-101)
        static let notAuthorized = ZooKeeperCode(-102)
        static let badVersion = ZooKeeperCode(-103)
        static let nodeExists = ZooKeeperCode(-110)
        static let notEmpty = ZooKeeperCode(-111)
        static let sessionExpired = ZooKeeperCode(-112)
        static let invalidACL = ZooKeeperCode(-114)
        static let authFailed = ZooKeeperCode(-115)
        static let closing = ZooKeeperCode(-116)
        static let sessionMoved = ZooKeeperCode(-118)
        static let notReadOnly = ZooKeeperCode(-119)
        /// The server admits only clients that have logged in.
        static let loginRequired = ZooKeeperCode(-124)
        static let quotaExceeded = ZooKeeperCode(-125)
        static let throttled = ZooKeeperCode(-127)

        /// Whether this is a server's answer, not an error of the client.
        var isAnswer: Bool {
            switch self {
            case .ok, .badArguments: true
            case .closing, .sessionExpired: false
            default: rawValue < -100
            }
        }

        var description: String {
            switch self {
            case .ok: "ok"
            // The library reports the second one for requests that were under way when its servers were changed.
            case .connectionLoss, .runtimeInconsistency: "connection lost"
            case .operationTimeout: "timed out waiting for a response"
            case .badArguments: "bad arguments"
            case .invalidState: "the session's handle is closed"
            case .noNode: "no such node"
            case .notAuthorized: "not authorized"
            case .badVersion: "the version has changed"
            case .nodeExists: "the node exists"
            case .notEmpty: "the node has children"
            case .sessionExpired: "session expired"
            case .invalidACL: "invalid access list"
            case .authFailed: "authentication failed"
            case .closing: "closing"
            case .sessionMoved: "the session moved to another server"
            case .notReadOnly: "the server is read-only"
            case .loginRequired: "the server requires a login with SASL; set zookeeper.sasl or zookeeper.jaas_file"
            case .quotaExceeded: "a hard quota is used up"
            case .throttled: "the server is throttling"
            default: "code \(rawValue)"
            }
        }
    }

    /// Why a request has no result.
    struct CallFailure: Error, Hashable, Sendable {
        /// How far the request got.
        enum Stage: Hashable, Sendable {
            /// It was never sent.
            case notSent
            /// It may have taken effect, or still may.
            case unknown
            /// The server answered, and the request had no effect.
            case answered
        }

        var code: ZooKeeperCode
        var stage: Stage
        /// The operation that the server refused, in a transaction.
        var operation: Int?

        init(_ code: ZooKeeperCode, _ stage: Stage, operation: Int? = nil) {
            self.code = code
            self.stage = stage
            self.operation = operation
        }
    }
#endif
