#if ZooKeeper
    import SystemServices
    import ClusterModel
    import Logging
    import NIOCore
    import NIOPosix
    import NIOSSL
    import NetworkClients
    import PluginInterfaces
    import Synchronization

    /// TLS and SASL for a client library that supports neither.
    ///
    /// For each server, it listens on a separate loopback port, to which the library (and `ServerProbe`) connects, and
    /// forwards the data to the server, with TLS, after a login, or both. With one port for each server, the library's own
    /// rotation works, and the server that was asked for its role is also the one that is connected.
    ///
    /// A program that connects to such a port uses our identity. So only connections from this process are
    /// accepted: the other end must be one of our sockets (``OpenSockets/hold(from:to:)``), which is checked before
    /// anything is sent or read. Others are closed at once, with a log message.
    ///
    /// This costs a thread, and some microseconds for each message. It does not change the deadlines of leases: a
    /// proof counts from the time when it was passed to the library.
    final class Forwarder: Sendable {
        private struct Gate {
            var channel: any Channel
            var entrance: ServerAddress
            var trouble: String?
            var handshakeLimit = GrowingLimit()
        }

        /// A resolved server, and the name that its certificate must have.
        struct Target: Hashable, Sendable {
            var server: ServerAddress
            var name: String

            /// By its name.
            var configured: ServerAddress { ServerAddress(host: name, port: server.port) }
        }

        private struct State {
            var context: EncryptionContext?
            var login: SASLLogin?
            var connectTimeout: Duration
            var longestHandshake = Duration.zero
            var gates: [Target: Gate] = [:]
            var isClosed = false
            var lastIntruder = Instant.distantPast
        }

        private static let loops = MultiThreadedEventLoopGroup(numberOfThreads: 1)

        private let state: Mutex<State>
        private let logger: Logger

        init(_ context: EncryptionContext?, login: SASLLogin?, connectTimeout: Duration, logger: Logger) {
            state = Mutex(State(context: context, login: login, connectTimeout: connectTimeout))
            self.logger = logger
        }

        deinit {
            close()
        }

        /// The settings of new connections.
        func replace(_ context: EncryptionContext?, login: SASLLogin?, connectTimeout: Duration) {
            state.withLock { state in
                state.context = context
                state.login = login
                state.connectTimeout = connectTimeout
            }
        }

        /// After timeouts, a server gets up to this time instead of `connect_timeout`.
        func allowHandshakes(upTo limit: Duration) {
            state.withLock { $0.longestHandshake = limit }
        }

        private func handshakeLimit(of target: Target) -> Duration {
            state.withLock { state in
                let limit = state.gates[target]?.handshakeLimit ?? GrowingLimit()
                return limit.value(usually: state.connectTimeout, atMost: state.longestHandshake)
            }
        }

        /// The loopback address that leads to a server; nil if no port is available. Blocks: do not call it on the
        /// cooperative pool or the forwarder's own thread.
        func entrance(to target: Target) -> ServerAddress? {
            if let gate = state.withLock({ $0.gates[target] }), gate.channel.isActive { return gate.entrance }
            let bootstrap = ServerBootstrap(group: Self.loops)
                .serverChannelOption(.backlog, value: 16)
                .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
                .childChannelInitializer { [weak self] channel in
                    channel.eventLoop.makeCompletedFuture {
                        try channel.pipeline.syncOperations.addHandler(
                            ForwardingEnd(accepts: { channel in
                                guard let self else { return nil }
                                return self.makeConnection(to: target, for: channel)
                            }))
                    }
                }
            do {
                let channel = try listen(bootstrap)
                guard let entrance = ServerAddress(channel.localAddress) else { return nil }
                let (existing, isClosed) = state.withLock { state -> (ServerAddress?, Bool) in
                    if state.isClosed { return (nil, true) }
                    if let gate = state.gates[target], gate.channel.isActive { return (gate.entrance, false) }
                    state.gates[target] = Gate(channel: channel, entrance: entrance)
                    return (nil, false)
                }
                if existing != nil || isClosed { channel.close(promise: nil) }
                return isClosed ? nil : existing ?? entrance
            } catch {
                logger.error("zookeeper: cannot open a loopback port for \(target.server): \(error)")
                return nil
            }
        }

        /// Each has its own loopback address, because the library distinguishes servers by address, not by port.
        private func listen(_ bootstrap: ServerBootstrap) throws -> any Channel {
            for _ in 0..<8 {
                let host = "127.\(UInt8.random(in: 64...254)).\(UInt8.random(in: 1...254)).\(UInt8.random(in: 1...254))"
                let isTaken = state.withLock { state in state.gates.values.contains { $0.entrance.host == host } }
                if !isTaken, let channel = try? bootstrap.bind(host: host, port: 0).wait() { return channel }
            }
            // Some sandboxes have only 127.0.0.1.
            return try bootstrap.bind(host: "127.0.0.1", port: 0).wait()
        }

        /// Closes all loopback ports except these; existing connections continue.
        func keep(_ targets: Set<Target>) {
            let closed = state.withLock { state in
                let closed = state.gates.filter { !targets.contains($0.key) }
                for target in closed.keys { state.gates[target] = nil }
                return closed.values.map(\.channel)
            }
            for channel in closed { channel.close(promise: nil) }
        }

        /// The server behind a loopback port.
        func target(behind entrance: ServerAddress) -> Target? {
            state.withLock { $0.gates.first { $0.value.entrance == entrance }?.key }
        }

        /// Errors of the latest TLS connections by server; nil if there are none.
        var trouble: String? {
            let texts = state.withLock { state in
                state.gates.compactMap { target, gate in gate.trouble.map { "\(target.server): \($0)" } }
            }
            return texts.isEmpty ? nil : "TLS to " + texts.sorted().joined(separator: "; ")
        }

        func close() {
            let channels = state.withLock { state in
                state.isClosed = true
                defer { state.gates = [:] }
                return state.gates.values.map(\.channel)
            }
            for channel in channels { channel.close(promise: nil) }
        }

        private func note(_ trouble: String?, _ target: Target) {
            let isNew = state.withLock { state in
                guard let gate = state.gates[target], gate.trouble != trouble, state.context != nil || trouble == nil
                else { return false }
                state.gates[target]?.trouble = trouble
                return trouble != nil
            }
            if isNew, let trouble { logger.warning("zookeeper: no TLS connection to \(target.server): \(trouble)") }
        }

        /// The library does not wait for the reason, which may take another connection to find.
        private func note(_ error: any Error, _ context: EncryptionContext?, _ target: Target) {
            let failure = HTTPFailure(error)
            guard let tls = context?.tls, failure.cause == .tls else { return note(failure.reason, target) }
            Task { [weak self] in
                let reason = await tls.reason(
                    for: error, host: target.server.host, port: target.server.port, name: target.name,
                    within: .seconds(2))
                self?.note(reason, target)
            }
        }

        // MARK: On the forwarder's thread

        /// Connects to the server for a new local connection; nil if the connection is not from this process.
        private func makeConnection(to target: Target, for channel: any Channel) -> EventLoopFuture<ForwardingEnd>? {
            guard let from = ServerAddress(channel.remoteAddress), let to = ServerAddress(channel.localAddress),
                OpenSockets.hold(from: from, to: to)
            else {
                let mayTell = state.withLock { state in
                    guard SystemClock.now() - state.lastIntruder > .seconds(60) else { return false }
                    state.lastIntruder = SystemClock.now()
                    return true
                }
                if mayTell {
                    // The owner of a closed socket is unknown.
                    logger.warning(
                        "zookeeper: rejected a connection to the agent's local port for \(target.server): it was already closed, or came from another process on this host"
                    )
                }
                return nil
            }
            let (context, login, timeout) = state.withLock { ($0.context, $0.login, $0.connectTimeout) }
            let loop = channel.eventLoop
            let limit = handshakeLimit(of: target)
            let began = SystemClock.now()
            do {
                let address = try SocketAddress(ipAddress: target.server.host, port: target.server.port)
                let end = ForwardingEnd(isEncrypted: context != nil)
                let ready = loop.makePromise(of: Void.self)
                end.whenReady = { [weak self] in
                    self?.state.withLock {
                        $0.gates[target]?.handshakeLimit.succeeded(after: SystemClock.now() - began)
                    }
                    ready.succeed(())
                }
                end.whenTroubled = { [weak self] error in
                    if let error { self?.note(error, context, target) } else { self?.note(nil, target) }
                    ready.fail(error ?? ChannelError.eof)
                }
                end.whenAnswered = { [weak self] in self?.note(nil, target) }
                let bound = NIOLoopBound(end, eventLoop: loop)
                ClientBootstrap(group: loop)
                    .connectTimeout(.nanoseconds(timeout.nanosecondsClamped))
                    .channelOption(.tcpOption(.tcp_nodelay), value: 1)
                    .channelInitializer { channel in
                        channel.eventLoop.makeCompletedFuture {
                            let pipeline = channel.pipeline.syncOperations
                            if let context {
                                try pipeline.addHandler(
                                    NIOSSLClientHandler(context: context.context, serverHostname: target.serverName))
                            }
                            if let login { try pipeline.addHandler(LoginHandler(login, target: target)) }
                            try pipeline.addHandler(bound.value)
                        }
                    }
                    .connect(to: address)
                    .whenComplete { [weak self] result in
                        switch result {
                        case .success(let upstream):
                            if let own = ServerAddress(upstream.localAddress),
                                let peer = ServerAddress(upstream.remoteAddress)
                            {
                                OpenSockets.keepFromChildren(own, peer)
                            }
                            // A server that accepts a connection but does not answer must not block the library.
                            let alarm = upstream.eventLoop.scheduleTask(
                                in: .nanoseconds(limit.nanosecondsClamped)
                            ) { [weak self] in
                                self?.state.withLock { $0.gates[target]?.handshakeLimit.timedOut(after: limit) }
                                self?.note("no TLS handshake within \(limit.milliseconds) ms", target)
                                ready.fail(SettingProblem(key: "use_ssl", message: "timed out"))
                                upstream.close(mode: .all, promise: nil)
                            }
                            ready.futureResult.whenComplete { _ in alarm.cancel() }
                        case .failure(let error):
                            self?.note(error, context, target)
                            ready.fail(error)
                        }
                    }
                return ready.futureResult.map { bound.value }
            } catch {
                note(error, context, target)
                return nil
            }
        }
    }

    extension Forwarder.Target {
        /// The name that is sent to the server and must be in its certificate. An IP address is compared with the
        /// connection's.
        fileprivate var serverName: String? { HostLookup.isAddress(name) ? nil : name }
    }

    extension ServerAddress {
        fileprivate init?(_ address: SocketAddress?) {
            guard let address, let host = address.ipAddress, let port = address.port else { return nil }
            self.init(host: host, port: port)
        }
    }
#endif
