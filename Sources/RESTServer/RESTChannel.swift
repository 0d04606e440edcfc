import Glibc
import HummingbirdCore
import Logging
import NIOCore
import NIOHTTP1
import NIOSSL

/// Sets up a connection: TLS if enabled, then HTTP/1.
struct RESTChannel: ServerChildChannel {
    typealias Value = HTTP1Channel.Value

    /// If the client's host does not acknowledge sent data within this time, the connection ends.
    static let unacknowledgedLimit: ChannelOptions.Types.SocketOption.Value = 10_000

    let http: HTTP1Channel
    let contexts: TLSContexts
    let connections: Connections
    let handshakeTimeout: Duration

    func setup(channel: any Channel, logger: Logger) -> EventLoopFuture<Value> {
        guard channel.parent?.isActive == true, let ticket = connections.admit(channel) else {
            return channel.eventLoop.makeFailedFuture(NotAdmitted())
        }
        channel.closeFuture.whenComplete { _ in connections.remove(ticket) }
        // Otherwise a vanished client would hold its connection, or a peer's stream, for 15 minutes.
        let options = channel.setOption(
            ChannelOptions.tcpOption(.init(rawValue: TCP_USER_TIMEOUT)), value: Self.unacknowledgedLimit
        ).flatMap {
            channel.setOption(ChannelOptions.socketOption(.so_keepalive), value: 1)
        }.flatMapError { _ in channel.eventLoop.makeSucceededVoidFuture() }
        return options.flatMapThrowing {
            guard let context = contexts.current else { return }
            try channel.pipeline.syncOperations.addHandlers(
                NIOSSLServerHandler(context: context), HandshakeDeadline(handshakeTimeout))
        }.flatMap {
            http.setup(channel: channel, logger: logger)
        }.flatMapThrowing { value in
            // A listener that ends drops the connections that it has not delivered, and SwiftNIO traps if one of them is still
            // open (its issue 2637).
            channel.closeFuture.whenComplete { _ in withExtendedLifetime(value) {} }
            let pipeline = channel.pipeline.syncOperations
            let decoder = try pipeline.handler(type: ByteToMessageHandler<HTTPRequestDecoder>.self)
            try pipeline.addHandler(
                ConnectionHandler(connections: connections, ticket: ticket), position: .after(decoder))
            return value
        }
    }

    private struct NotAdmitted: Error {}

    func handle(value: Value, logger: Logger) async {
        await http.handle(value: value, logger: logger)
    }
}
