#if ZooKeeper
    import CZooKeeper
    import CZooKeeperLock
    import ClusterModel
    import ConfigurationTree
    import Dispatch
    import Glibc
    import Logging
    import PluginInterfaces
    import Synchronization

    /// One operation of a ZooKeeper transaction.
    enum Operation: Hashable, Sendable {
        case create(path: String, value: [UInt8], isEphemeral: Bool)
        /// Version -1 matches any.
        case set(path: String, value: [UInt8], version: Int32)
        case delete(path: String, version: Int32)
        case check(path: String, version: Int32)

        var path: String {
            switch self {
            case .create(let path, _, _), .set(let path, _, _), .delete(let path, _), .check(let path, _): path
            }
        }
    }

    /// The library's events about its connection and watches, on its own thread.
    enum HandleEvent: Sendable {
        case connected(ClientIdentity, negotiated: Duration, server: ServerAddress?)
        case disconnected
        case expired
        case authenticationFailed
        case watch(path: String)
    }

    /// Owns a handle of ZooKeeper's C client. Only this class, `TransactionReply` and `AccessListMemory` use the C
    /// API.
    ///
    /// Uses only the library's asynchronous calls, which serialise and queue the request before they return. Their
    /// callbacks run on the library's thread and return at once. While there is no connection, the library queues
    /// requests and sends them later, so callers must check the connection's state first (see `ZooKeeperConnection`).
    ///
    /// Debian builds the client without TLS and SASL. `Forwarder` adds both.
    final class ZooKeeperHandle: @unchecked Sendable {
        // The C handle is used only with this lock held, and is removed from it before it is freed.
        private let pointer = Mutex<CHandle?>(nil)
        private let token: UInt
        private let lastRequest = Mutex(Request(isAnswered: { true }))
        let admission = Admission()

        private struct Request {
            var isAnswered: @Sendable () -> Bool
        }

        /// What the library holds for a request until its callback.
        private final class Submitted {
            let reply: AnyObject
            let admission: Admission

            init(reply: AnyObject, admission: Admission) {
                self.reply = reply
                self.admission = admission
            }
        }

        /// That of the nodes that transactions create.
        private let accessList: @Sendable () -> [AccessRule]

        /// Opens a handle; the connection is reported later, as an event. If addresses are names this may take long:
        /// do not call it on the cooperative pool.
        ///
        /// The servers are numeric addresses in the order of their use. Nil if the library fails.
        init?(
            servers: [ServerAddress], lifetime: Duration, resume: ClientIdentity?, credentials: [Credential],
            accessList: @escaping @Sendable () -> [AccessRule], events: @escaping @Sendable (HandleEvent) -> Void
        ) {
            self.accessList = accessList
            token = Self.listeners.withLock { listeners in
                listeners.next += 1
                listeners.table[listeners.next] = events
                return listeners.next
            }
            Self.prepareLibrary
            var identity = clientid_t()
            if let resume {
                identity.client_id = resume.number
                withUnsafeMutableBytes(of: &identity.passwd) { $0.copyBytes(from: resume.password.prefix($0.count)) }
            }
            let context = UnsafeMutableRawPointer(bitPattern: token)
            let timeout = Int32(clamping: max(1, lifetime.milliseconds))
            let hosts = servers.map(\.description).joined(separator: ",")
            let handle = withUnsafePointer(to: &identity) { identity in
                zookeeper_init2(
                    hosts, Self.sessionWatcher, timeout, resume == nil ? nil : identity, context,
                    ZOO_NO_LOG_CLIENTENV, Self.logCallback)
            }
            guard let handle else {
                Self.listeners.withLock { $0.table[token] = nil }
                return nil
            }
            // The addresses are numeric. Without this flag, the library would resolve them each time its loop runs.
            zoo_set_servers_resolution_delay(handle, -1)
            let owned = CHandle(raw: handle)
            pointer.withLock { $0 = owned }
            authenticate(with: credentials)
        }

        deinit {
            // The owner did not close the handle: the library's threads must not outlive the callbacks' table entry.
            if let handle = takePointer() { Self.dispose(handle, token: token, abandon: false) }
        }

        /// Adds identities to the session. The library sends them again on each connection, and cannot remove one.
        func authenticate(with credentials: [Credential]) {
            pointer.withLock { handle in
                guard let handle else { return }
                for credential in credentials {
                    Array(credential.secret.value.utf8).withUnsafeBytes { bytes in
                        _ = zoo_add_auth(
                            handle.raw, credential.scheme, bytes.baseAddress?.assumingMemoryBound(to: CChar.self),
                            Int32(bytes.count), nil, nil)
                    }
                }
            }
        }

        // MARK: Requests

        func get(_ path: String, watch: Bool) -> PendingReply<Node> {
            submit { handle, data in
                watch
                    ? zoo_awget(handle, path, Self.nodeWatcher, self.context, Self.dataCompletion, data)
                    : zoo_aget(handle, path, 0, Self.dataCompletion, data)
            }
        }

        func exists(_ path: String, watch: Bool) -> PendingReply<NodeStat> {
            submit { handle, data in
                watch
                    ? zoo_awexists(handle, path, Self.nodeWatcher, self.context, Self.statCompletion, data)
                    : zoo_aexists(handle, path, 0, Self.statCompletion, data)
            }
        }

        func children(_ path: String, watch: Bool) -> PendingReply<NodeChildren> {
            submit { handle, data in
                watch
                    ? zoo_awget_children2(
                        handle, path, Self.nodeWatcher, self.context, Self.childrenCompletion, data)
                    : zoo_aget_children2(handle, path, 0, Self.childrenCompletion, data)
            }
        }

        /// Whether a node's access list lets every client change it.
        func isOpen(_ path: String) -> PendingReply<Bool> {
            submit { handle, data in zoo_aget_acl(handle, path, Self.accessCompletion, data) }
        }

        /// Makes the server catch up with its leader before it answers later requests on this connection.
        func sync(_ path: String) -> PendingReply<Bool> {
            submit { handle, data in zoo_async(handle, path, Self.textCompletion, data) }
        }

        /// Creates a permanent, empty node.
        func createDirectory(_ path: String, _ rules: [AccessRule]) -> PendingReply<Bool> {
            let list = AccessListMemory(rules)
            defer { withExtendedLifetime(list) {} }
            return submit { handle, data in zoo_acreate(handle, path, "", 0, list.vector, 0, Self.textCompletion, data)
            }
        }

        func setAccessList(_ path: String, _ rules: [AccessRule]) -> PendingReply<Bool> {
            let list = AccessListMemory(rules)
            defer { withExtendedLifetime(list) {} }
            return submit { handle, data in zoo_aset_acl(handle, path, -1, list.vector, Self.voidCompletion, data) }
        }

        /// Applies all operations or none. `observe` gets the outcome on the library's thread, in the order of the
        /// server's answers and before any waiting task continues.
        func multi(
            _ operations: [Operation],
            observe: (@Sendable (Result<[NodeStat?], CallFailure>) -> Void)? = nil
        ) -> PendingReply<[NodeStat?]> {
            let reply = TransactionReply(operations, accessList: AccessListMemory(accessList()), observe: observe)
            submit(reply) { handle, data in
                // The library loses the memory of a transaction that it refuses, and has only one code for all reasons.
                guard operations.allSatisfy({ KeyPaths.isWellFormed($0.path) }) else {
                    return ZooKeeperCode.badArguments.rawValue
                }
                guard is_unrecoverable(handle) == 0 else { return ZooKeeperCode.invalidState.rawValue }
                let code = zoo_amulti(
                    handle, Int32(operations.count), reply.operations, reply.results, Self.transactionCompletion, data)
                // The library's thread may have ended the session since.
                let hasEnded = code == ZooKeeperCode.marshallingError.rawValue && is_unrecoverable(handle) != 0
                return hasEnded ? ZooKeeperCode.invalidState.rawValue : code
            }
            if let refused = reply.refused { observe?(.failure(refused)) }
            return reply
        }

        private var context: UnsafeMutableRawPointer? { UnsafeMutableRawPointer(bitPattern: token) }

        @discardableResult
        private func submit<Value>(
            _ reply: PendingReply<Value> = PendingReply(), _ call: (OpaquePointer, UnsafeMutableRawPointer) -> Int32
        ) -> PendingReply<Value> {
            let box = Unmanaged.passRetained(Submitted(reply: reply, admission: admission))
            let code = pointer.withLock { handle -> Int32? in
                guard let handle else { return nil }
                lastRequest.withLock { $0 = Request(isAnswered: { reply.isFinished }) }
                return call(handle.raw, box.toOpaque())
            }
            guard code != ZooKeeperCode.ok.rawValue else { return reply }
            // An error here means that the library will never call back.
            box.release()
            let failure = CallFailure(code.map { ZooKeeperCode($0) } ?? .closing, .notSent)
            (reply as? TransactionReply)?.refused = failure
            reply.finish(.failure(failure))
            return reply
        }

        // MARK: Life

        /// The library's own state, which is ahead of its events.
        var isConnected: Bool {
            pointer.withLock { handle in
                guard let handle else { return false }
                matriarch_zookeeper_lock(UnsafeRawPointer(handle.raw))
                defer { matriarch_zookeeper_unlock(UnsafeRawPointer(handle.raw)) }
                return zoo_state(handle.raw) == ZOO_CONNECTED_STATE
            }
        }

        /// Replaces the list of servers and drops the current connection.
        ///
        /// This needs two calls: the library (measured with 3.8.0) treats lists of the same length as equal if their
        /// addresses are, whatever the ports, and then keeps a connection that it should drop. Passing a completely
        /// different list first avoids this.
        ///
        /// - Parameter onlyIfIdle: do nothing, and return false, while a request has no reply. The library would take the first
        ///   reply on the next connection for a protocol error, and drop that connection too.
        @discardableResult
        func setServers(_ servers: [ServerAddress], onlyIfIdle: Bool = false) -> Bool {
            let hosts = servers.map(\.description).joined(separator: ",")
            return pointer.withLock { handle in
                // The server answers in order.
                guard let handle, !onlyIfIdle || lastRequest.withLock({ $0.isAnswered() }) else { return false }
                handle.setServers(Self.nobody, hosts)
                // The library's thread is waiting for the closed socket; a request wakes it.
                let request = Unmanaged.passRetained(Submitted(reply: PendingReply<NodeStat>(), admission: admission))
                if zoo_aexists(handle.raw, "/", 0, Self.statCompletion, request.toOpaque()) != 0 { request.release() }
                return true
            }
        }

        /// Keeps the library from connecting until it gets servers again.
        func withdrawServers() {
            pointer.withLock { handle in
                if let handle { handle.setServers(Self.nobody) }
            }
        }

        /// Frees the handle; pending requests end with `closing`. Blocks, for seconds if the server is frozen: do not
        /// call it on the cooperative pool.
        ///
        /// With `abandon`, the server is not notified, so the session exists until it is resumed or expires.
        func close(abandon: Bool) {
            guard let handle = takePointer() else { return }
            // The library takes any reply for that to its last request, and resets the connection. The server may then miss the
            // end of the session.
            let deadline = SystemClock.now() + .milliseconds(500)
            while !abandon, !lastRequest.withLock({ $0.isAnswered() }), SystemClock.now() < deadline { usleep(1000) }
            Self.dispose(handle, token: token, abandon: abandon)
        }

        /// Takes the C handle out, so that the caller can free it and no one else can use it.
        private func takePointer() -> CHandle? {
            pointer.withLock { $0.take() }
        }

        private static func dispose(_ handle: CHandle, token: UInt, abandon: Bool) {
            if abandon {
                // Closing a connected handle would end the session. If the list of servers does not contain the
                // connected one, the library drops the connection at once, and closing then sends nothing.
                handle.setServers(nobody)
            }
            listeners.withLock { $0.table[token] = nil }
            zookeeper_close(handle.raw)
        }

        /// No server can listen on the broadcast address.
        private static let nobody = "255.255.255.255:1"

        // MARK: Callbacks, all on the library's thread

        private struct Listeners {
            var next: UInt = 0
            var table: [UInt: @Sendable (HandleEvent) -> Void] = [:]
        }

        // A callback gets a number instead of a reference, because it may run never, once, or after it is no longer
        // needed.
        private static let listeners = Mutex(Listeners())

        private static func listener(_ context: UnsafeMutableRawPointer?) -> (@Sendable (HandleEvent) -> Void)? {
            let token = UInt(bitPattern: context)
            return listeners.withLock { $0.table[token] }
        }

        private static let sessionWatcher: watcher_fn = { handle, type, state, path, context in
            guard type == ZOO_SESSION_EVENT, let listener = ZooKeeperHandle.listener(context) else { return }
            if state == ZOO_CONNECTED_STATE {
                guard let handle, let identity = zoo_client_id(handle)?.pointee else { return }
                var password = identity.passwd
                let bytes = withUnsafeBytes(of: &password) { Array($0) }
                listener(
                    .connected(
                        ClientIdentity(number: identity.client_id, password: bytes),
                        negotiated: .milliseconds(Int64(zoo_recv_timeout(handle))),
                        server: ServerAddress.connected { zookeeper_get_connected_host(handle, $0, $1) != nil }))
            } else if state == ZOO_EXPIRED_SESSION_STATE {
                listener(.expired)
            } else if state == ZOO_AUTH_FAILED_STATE {
                listener(.authenticationFailed)
            } else {
                listener(.disconnected)
            }
        }

        private static let nodeWatcher: watcher_fn = { _, type, _, path, context in
            // Every watcher also gets all session events; only the session watcher handles them.
            guard type != ZOO_SESSION_EVENT, let path, let listener = ZooKeeperHandle.listener(context) else { return }
            listener(.watch(path: String(cString: path)))
        }

        private static let dataCompletion: data_completion_t = { code, value, count, stat, data in
            ZooKeeperHandle.finish(data, as: Node.self, code) {
                let bytes = value.map { Array(UnsafeRawBufferPointer(start: $0, count: Int(max(0, count)))) } ?? []
                return stat.map { Node(value: bytes, stat: NodeStat($0.pointee)) }
            }
        }

        private static let statCompletion: stat_completion_t = { code, stat, data in
            ZooKeeperHandle.finish(data, as: NodeStat.self, code) { stat.map { NodeStat($0.pointee) } }
        }

        private static let childrenCompletion: strings_stat_completion_t = { code, strings, stat, data in
            ZooKeeperHandle.finish(data, as: NodeChildren.self, code) {
                guard let strings, let stat else { return nil }
                let names = UnsafeBufferPointer(start: strings.pointee.data, count: Int(max(0, strings.pointee.count)))
                return NodeChildren(
                    names: names.compactMap { $0.map { String(cString: $0) } }, stat: NodeStat(stat.pointee))
            }
        }

        private static let accessCompletion: acl_completion_t = { code, list, _, data in
            ZooKeeperHandle.finish(data, as: Bool.self, code) {
                guard let list = list?.pointee else { return nil }
                return UnsafeBufferPointer(start: list.data, count: Int(max(0, list.count))).contains { rule in
                    AccessRule(
                        scheme: rule.id.scheme.map { String(cString: $0) } ?? "",
                        identity: rule.id.id.map { String(cString: $0) } ?? "",
                        permissions: AccessPermissions(rawValue: rule.perms)
                    ).isOpen
                }
            }
        }

        private static let voidCompletion: void_completion_t = { code, data in
            ZooKeeperHandle.finish(data, as: Bool.self, code) { true }
        }

        private static let textCompletion: string_completion_t = { code, _, data in
            ZooKeeperHandle.finish(data, as: Bool.self, code) { true }
        }

        private static let transactionCompletion: void_completion_t = { code, data in
            ZooKeeperHandle.taken(data, as: TransactionReply.self, code)?.complete(code)
        }

        /// Completes a request's reply. `read` copies the library's result, which is valid only if the code is 0.
        private static func finish<Value: Sendable>(
            _ data: UnsafeRawPointer?, as type: Value.Type, _ code: Int32, read: () -> Value?
        ) {
            let value = code == 0 ? read() : nil
            let reply = taken(data, as: PendingReply<Value>.self, code)
            reply?.finish(value.map { .success($0) } ?? .failure(failure(code)))
        }

        /// Takes a request back from the library, which has ended it with this code.
        private static func taken<Reply>(_ data: UnsafeRawPointer?, as type: Reply.Type, _ code: Int32) -> Reply? {
            let request = data.map { Unmanaged<Submitted>.fromOpaque($0).takeRetainedValue() }
            request?.admission.note(ZooKeeperCode(code), at: SystemClock.now())
            return request?.reply as? Reply
        }

        static func failure(_ code: Int32) -> CallFailure {
            let code = ZooKeeperCode(code)
            return CallFailure(code, code.isAnswer ? .answered : .unknown)
        }

        // MARK: Library-wide

        /// The latest store's logger receives the library's own messages. They are passed to a queue, so that the
        /// library's threads do not log.
        static let logger = Mutex<Logger?>(nil)
        private static let messageQueue = DispatchQueue(label: "zookeeper.messages")

        private static let logCallback: log_callback_fn = { message in
            guard let message, let logger = ZooKeeperHandle.logger.withLock({ $0 }), logger.logLevel <= .debug else {
                return
            }
            let text = String(cString: message)
            ZooKeeperHandle.messageQueue.async { logger.debug("zookeeper client: \(text)") }
        }

        private static let prepareLibrary: Void = {
            zoo_set_debug_level(ZOO_LOG_LEVEL_ERROR)
            // Use the servers in the given order, the leader first.
            zoo_deterministic_conn_order(1)
        }()
    }

    /// Passes the C handle between threads; whoever has taken it from the lock is its only user.
    private struct CHandle: @unchecked Sendable {
        let raw: OpaquePointer

        func setServers(_ lists: String...) {
            matriarch_zookeeper_lock(UnsafeRawPointer(raw))
            defer { matriarch_zookeeper_unlock(UnsafeRawPointer(raw)) }
            for list in lists { zoo_set_servers(raw, list) }
        }
    }

    extension NodeStat {
        init(_ stat: Stat) {
            self.init(
                created: UInt64(bitPattern: stat.czxid), modified: UInt64(bitPattern: stat.mzxid),
                childrenModified: UInt64(bitPattern: stat.pzxid), version: stat.version, owner: stat.ephemeralOwner,
                children: stat.numChildren)
        }
    }
#endif
