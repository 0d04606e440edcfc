import Glibc
import HummingbirdCore
import Logging
import NIOCore
import NIOPosix

/// The listening socket. Unlike the HTTP library's own server, it can be passed from one agent to the next.
struct HTTPListener: Sendable {
    private let listener: NIOAsyncChannel<RESTChannel.Value, Never>
    private let child: RESTChannel
    private let logger: Logger

    /// - Parameter inherited: a socket that already listens on this address. The listener takes ownership of it.
    init(
        on address: SocketAddress, inherited: Int32?, backlog: Int, child: RESTChannel, loops: any EventLoopGroup,
        logger: Logger
    ) async throws {
        let bootstrap = ServerBootstrap(group: loops)
            .serverChannelOption(ChannelOptions.backlog, value: Int32(clamping: backlog))
            .serverChannelOption(ChannelOptions.socketOption(.so_reuseaddr), value: 1)
            .serverChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(
                        AcceptErrorHandler { logger.error("restapi: cannot accept a connection: \($0)") },
                        position: .first)
                }
            }
            .childChannelOption(ChannelOptions.allowRemoteHalfClosure, value: true)
            // Whatever is read is parsed at once, while the other connections wait.
            .childChannelOption(ChannelOptions.maxMessagesPerRead, value: 1)
            .childChannelOption(ChannelOptions.recvAllocator, value: FixedSizeRecvByteBufferAllocator(capacity: 512))
        var quiet = logger
        quiet.logLevel = max(quiet.logLevel, .warning)
        let setup: @Sendable (any Channel) -> EventLoopFuture<RESTChannel.Value> = { [quiet] channel in
            let connection = child.setup(channel: channel, logger: quiet)
            // SwiftNIO would leave it open.
            connection.whenFailure { _ in channel.close(promise: nil) }
            return connection
        }
        if let inherited {
            listener = try await bootstrap.bind(inherited, childChannelInitializer: setup)
        } else {
            listener = try await bootstrap.bind(to: address, childChannelInitializer: setup)
        }
        self.child = child
        self.logger = quiet
    }

    var port: Int? { listener.channel.localAddress?.port }

    /// Serves connections until the listener is closed and the last connection has ended, or until the task is cancelled.
    func run() async {
        await withDiscardingTaskGroup { group in
            do {
                try await listener.executeThenClose { connections in
                    for try await connection in connections {
                        group.addTask { await child.handle(value: connection, logger: logger) }
                    }
                }
            } catch {
                if !Task.isCancelled { logger.error("restapi: cannot accept connections: \(error)") }
            }
        }
        // These were accepted too late to be served.
        for channel in child.connections.channels { channel.close(promise: nil) }
    }

    /// Closes the socket, and each connection after its current request.
    func close() async {
        try? await listener.channel.close()
        for channel in child.connections.channels {
            channel.pipeline.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent())
        }
    }

    /// While the listener does not accept connections, the kernel queues them.
    func setAccepting(_ isAccepting: Bool) async {
        try? await listener.channel.setOption(ChannelOptions.autoRead, value: isAccepting).get()
    }

    /// A new descriptor of the socket, which the caller must close; nil if the listener is closed.
    func duplicate() async -> Int32? {
        let channel = listener.channel
        let descriptor = try? await channel.eventLoop.submit {
            try channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) {
                fcntl($0, F_DUPFD_CLOEXEC, 3)
            }
        }.get()
        return descriptor.flatMap { $0 >= 0 ? $0 : nil }
    }

    /// The address to which a socket is bound; nil if it is not an IP socket.
    static func address(of descriptor: Int32) -> SocketAddress? {
        // No member of the C structures is used: the compiler may attribute them to NIO's own C module.
        withUnsafeTemporaryAllocation(byteCount: MemoryLayout<sockaddr_storage>.size, alignment: 8) { buffer in
            var length = socklen_t(buffer.count)
            guard getsockname(descriptor, buffer.baseAddress?.assumingMemoryBound(to: sockaddr.self), &length) == 0
            else { return nil }
            switch Int32(buffer.load(as: sa_family_t.self)) {
            case AF_INET: return SocketAddress(buffer.load(as: sockaddr_in.self))
            case AF_INET6: return SocketAddress(buffer.load(as: sockaddr_in6.self))
            default: return nil
            }
        }
    }
}
