import Glibc
import HummingbirdCore
package import Logging
import NIOCore
import NIOPosix
import NIOSSL
import ServiceLifecycle
import Synchronization
import SystemServices

/// The agent's HTTP API.
///
/// Health checks are answered from memory and never wait for the store, PostgreSQL or other clients' reports.
/// Connections are served in turn, and idle ones are closed after a while.
///
/// `run()` lasts until a graceful shutdown or until its task is cancelled. It throws only if it cannot start to
/// listen, for example because the port is in use or a certificate is unreadable.
package final class RESTServer: Service {
    private struct State {
        var settings: RESTSettings
        var access: AccessControl
        var rebind: (@Sendable () -> Void)?
        var listener: HTTPListener?
        var inherited: Int32?
    }

    /// How long running requests may take after a graceful shutdown.
    static let shutdownPatience: Duration = .seconds(2)
    private static let loops = MultiThreadedEventLoopGroup(numberOfThreads: 1)

    private let state: Mutex<State>
    private let control: any AgentControl
    private let logger: Logger
    private let contexts = TLSContexts()
    private let streams = OpenStreams(maximum: 64)
    private let connections = Connections(maximum: 256)
    private let onListening: @Sendable (Int) -> Void

    /// - Parameter onListening: called with the port each time the server starts to listen.
    package init(
        settings: RESTSettings, control: any AgentControl, logger: Logger,
        onListening: @escaping @Sendable (Int) -> Void = { _ in }
    ) {
        self.state = Mutex(State(settings: settings, access: .closed, rebind: nil))
        self.control = control
        self.logger = logger
        self.onListening = onListening
    }

    package func run() async throws {
        let settings = state.withLock { $0.settings }
        contexts.replace(with: try await loadTLS(settings))
        await loadAccess(settings)
        if state.withLock({ $0.access.isDefault }) {
            logger.info(
                "restapi: no authentication is configured, or only a placeholder, so every user of a member's host can make changes"
            )
        }
        let threads = try RequestThreads()
        var hasListened = false
        while !Task.isCancelled, !Task.isShuttingDownGracefully {
            do {
                try await listen(threads, &hasListened)
            } catch let error as RESTServerError where hasListened {
                // The new address cannot be used; health checks work again as soon as it can.
                logger.error("\(error); trying again every second")
                try? await cancelWhenGracefulShutdown {
                    try await Task.sleep(for: .seconds(1), clock: .continuous)
                }
            }
        }
    }

    /// Applies new settings at once; opens a new listener if the address has changed.
    ///
    /// Returns the error, if any; nothing has changed then.
    package func apply(_ settings: RESTSettings) async -> String? {
        do {
            contexts.replace(with: try await loadTLS(settings))
        } catch {
            return error.description
        }
        await loadAccess(settings)
        let rebind = state.withLock { state in
            let isMoved = state.settings.address != settings.address
            state.settings = settings
            return isMoved ? state.rebind : nil
        }
        rebind?()
        return nil
    }

    /// Reloads certificate, key and CAs for new connections.
    ///
    /// Returns the error, if any; the old ones then stay in use.
    package func reloadCertificates() async -> String? {
        do {
            contexts.replace(with: try await loadTLS(state.withLock { $0.settings }))
            return nil
        } catch {
            return error.description
        }
    }

    // MARK: Passing the socket to the next agent

    /// Has `run()` use a listening socket of the previous agent, if it has the configured address.
    package func inherit(socket: Int32) {
        state.withLock { $0.inherited = socket }
    }

    /// Calls `body` with the listening socket, and accepts no connections until it returns; the kernel queues them. Nil if the
    /// server is not listening.
    package func withSocket<Value>(_ body: (Int32) async -> Value) async -> Value? {
        guard let listener = state.withLock({ $0.listener }), let socket = await listener.duplicate() else {
            return nil
        }
        await listener.setAccepting(false)
        let value = await body(socket)
        close(socket)
        await listener.setAccepting(true)
        return value
    }

    // MARK: Listening

    private func listen(_ threads: RequestThreads, _ hasListened: inout Bool) async throws {
        let settings = state.withLock { $0.settings }
        let hosts = try await Self.bindableHosts(settings.listenHost)
        if let (socket, host) = takeInheritedSocket(hosts: hosts, port: settings.listenPort) {
            return try await serve(on: host, inherited: socket, settings, threads, &hasListened)
        }
        for (index, host) in hosts.enumerated() {
            do {
                try await serve(on: host, settings, threads, &hasListened)
                return
            } catch let error as IOError {
                // Try the next address: IPv6 may be disabled, or the name may also have addresses of other hosts.
                if index + 1 < hosts.count, [EADDRNOTAVAIL, EAFNOSUPPORT].contains(error.errnoCode) { continue }
                throw Self.explained(error, host: host, port: settings.listenPort)
            }
        }
    }

    /// Returns the inherited socket if it listens on one of these addresses. Otherwise closes it, which frees its port.
    private func takeInheritedSocket(hosts: [String], port: Int) -> (socket: Int32, host: String)? {
        guard let socket = state.withLock({ $0.inherited.take() }) else { return nil }
        if let bound = HTTPListener.address(of: socket),
            let host = hosts.first(where: { (try? SocketAddress(ipAddress: $0, port: port)) == bound })
        {
            return (socket, host)
        }
        close(socket)
        return nil
    }

    private func serve(
        on host: String, inherited: Int32? = nil, _ settings: RESTSettings, _ threads: RequestThreads,
        _ hasListened: inout Bool
    ) async throws {
        let address = try SocketAddress.makeAddressResolvingHost(host, port: settings.listenPort)
        var handler = RequestHandler(
            control: control, access: { [self] in state.withLock { $0.access } }, logger: logger)
        handler.servesPage = { [self] in state.withLock { $0.settings.servesPage } }
        handler.certificateEnd = { [contexts] in contexts.certificateEnd }
        let transport = HTTPTransport(
            handler: handler,
            settings: { [self] in state.withLock { $0.settings } }, streams: streams, reports: threads.reports)
        let http = HTTP1Channel(
            responder: { request, writer, channel in try await transport.respond(request, writer, channel) },
            configuration: .init(idleTimeout: TimeAmount(settings.idleTimeout)))
        let (ends, end) = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
        let listener = try await HTTPListener(
            on: address, inherited: inherited, backlog: settings.backlog,
            child: RESTChannel(
                http: http, contexts: contexts, connections: connections, handshakeTimeout: settings.handshakeTimeout),
            loops: Self.loops,
            logger: logger)
        hasListened = true
        state.withLock { state in
            state.rebind = { end.yield() }
            state.listener = listener
        }
        defer {
            state.withLock {
                $0.rebind = nil
                $0.listener = nil
            }
        }
        let port = listener.port ?? settings.listenPort
        logger.notice("restapi: listening on \(Self.shown(host, port))")
        onListening(port)
        await withGracefulShutdownHandler {
            await withTaskGroup(of: Void.self) { group in
                group.addTask(executorPreference: threads.connections) { await listener.run() }
                group.addTask { [streams] in
                    for await _ in ends { break }
                    if Task.isCancelled { return }
                    streams.endAll()
                    // Ends the first task after the last answer. The group cancels what is still running after the time limit.
                    await listener.close()
                    try? await Task.sleep(for: Self.shutdownPatience, clock: .continuous)
                }
                await group.next()
                group.cancelAll()
            }
        } onGracefulShutdown: {
            end.yield()
        }
    }

    /// The addresses to try, in order.
    private static func bindableHosts(_ host: String) async throws -> [String] {
        if host.isEmpty || host == "*" { return ["::", "0.0.0.0"] }
        let bare = host.hasPrefix("[") && host.hasSuffix("]") ? String(host.dropFirst().dropLast()) : host
        let addresses = await ClientAddresses.addresses(of: bare, within: .seconds(5))
        guard !addresses.isEmpty else {
            throw RESTServerError(
                "restapi.listen: the host '\(bare)' cannot be resolved; use an address of this host, or leave the host empty for all addresses"
            )
        }
        return addresses
    }

    private static func explained(_ error: IOError, host: String, port: Int) -> RESTServerError {
        let address = shown(host, port)
        switch error.errnoCode {
        case EADDRINUSE:
            return RESTServerError(
                "restapi.listen: \(address) is in use by another program (another agent?); stop it, or choose another port"
            )
        case EADDRNOTAVAIL, EAFNOSUPPORT:
            return RESTServerError(
                "restapi.listen: \(address) is not an address of this host; choose one that is, or leave the host empty for all addresses"
            )
        case EACCES:
            return RESTServerError(
                "restapi.listen: \(address) is not allowed for this user; choose a port above 1023")
        default:
            return RESTServerError("restapi.listen: cannot listen on \(address): \(error)")
        }
    }

    private static func shown(_ host: String, _ port: Int) -> String {
        host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
    }

    // MARK: Settings

    private func loadAccess(_ settings: RESTSettings) async {
        let (access, problems) = await AccessControl.make(settings) { host in
            await ClientAddresses.addresses(of: host, within: .seconds(5))
        }
        for problem in problems { logger.warning("\(problem)") }
        state.withLock { $0.access = access }
    }

    private func loadTLS(_ settings: RESTSettings) async throws(RESTServerError) -> TLSContexts.Loaded? {
        try await blocking { [logger] () throws(RESTServerError) in
            guard let loaded = try TLSContexts.load(settings) else { return nil }
            for warning in settings.ciphers.map({ CipherList.warnings($0, in: loaded.context) }) ?? [] {
                logger.warning("\(warning)")
            }
            return loaded
        }
    }
}
