import NIOCore
import NIOHTTP1

/// Tracks the requests and answers of a connection.
///
/// It adds "connection: close" for clients that do not expect to reuse the connection, such as HTTP/1.0 clients, which
/// read until it closes. It also times the heartbeats of a peer's stream.
final class ConnectionHandler: ChannelDuplexHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias InboundOut = HTTPServerRequestPart
    typealias OutboundIn = HTTPServerResponsePart
    typealias OutboundOut = HTTPServerResponsePart

    /// A client that sends more requests without waiting for their answers loses its connection. Reading normally pauses long
    /// before that, but not after the client has closed its side.
    private static let mostUnanswered = 256

    private let connections: Connections
    private let ticket: UInt64
    /// The answer may end before the request's body.
    private var unanswered = 0
    private var isOverrun = false
    private var beat: PeerBeat?
    private var nextBeat: Scheduled<Void>?

    init(connections: Connections, ticket: UInt64) {
        self.connections = connections
        self.ticket = ticket
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if isOverrun { return }
        guard case .head(var head) = unwrapInboundIn(data) else {
            // Only a complete request that waits for its answer protects its connection from being closed for others.
            if case .end = unwrapInboundIn(data), unanswered > 0 { connections.set(ticket, isBusy: true) }
            context.fireChannelRead(data)
            return
        }
        unanswered += 1
        isOverrun = unanswered > Self.mostUnanswered
        if isOverrun { return context.close(promise: nil) }
        if !head.isKeepAlive { head.headers.replaceOrAdd(name: "connection", value: "close") }
        context.fireChannelRead(wrapInboundOut(.head(head)))
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        if case .end = unwrapOutboundIn(data) {
            unanswered -= 1
            connections.set(ticket, isBusy: false)
            endBeats()
        }
        context.write(data, promise: promise)
    }

    func triggerUserOutboundEvent(context: ChannelHandlerContext, event: Any, promise: EventLoopPromise<Void>?) {
        guard let beat = event as? PeerBeat else {
            context.triggerUserOutboundEvent(event, promise: promise)
            return
        }
        endBeats()
        self.beat = beat
        schedule(beat, NIOLoopBound((self, context), eventLoop: context.eventLoop))
        promise?.succeed()
    }

    /// All streams send heartbeats at the same instants, multiples of the interval, so that one wake-up serves all.
    private func schedule(_ beat: PeerBeat, _ bound: NIOLoopBound<(ConnectionHandler, ChannelHandlerContext)>) {
        let interval = UInt64(max(1_000_000, TimeAmount(beat.interval).nanoseconds))
        let next = (NIODeadline.now().uptimeNanoseconds / interval + 1) * interval
        nextBeat = bound.value.1.eventLoop.scheduleTask(deadline: .uptimeNanoseconds(next)) {
            let (handler, context) = bound.value
            // Send no heartbeats to a peer that does not read.
            if context.channel.isWritable, beat.beat() {
                let line = context.channel.allocator.buffer(string: beat.line)
                context.writeAndFlush(NIOAny(HTTPServerResponsePart.body(.byteBuffer(line))), promise: nil)
            }
            // Unless that write closed the connection.
            if handler.beat === beat { handler.schedule(beat, bound) }
        }
    }

    func channelInactive(context: ChannelHandlerContext) {
        endBeats()
        context.fireChannelInactive()
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        endBeats()
    }

    private func endBeats() {
        beat = nil
        nextBeat?.cancel()
        nextBeat = nil
    }
}
