#if ZooKeeper
    import NIOCore
    import NIOSSL
    import NIOTLS

    /// One end of a forwarded connection: passes on what it reads, as fast as the other end accepts it.
    ///
    /// Used only on its channel's loop; both ends use the same one.
    final class ForwardingEnd: ChannelDuplexHandler {
        typealias InboundIn = ByteBuffer
        typealias OutboundIn = ByteBuffer
        typealias OutboundOut = ByteBuffer

        /// Called by the near end, once connected, to get the far end; nil rejects the connection.
        private let accepts: ((any Channel) -> EventLoopFuture<ForwardingEnd>?)?
        private var context: ChannelHandlerContext?
        private var other: ForwardingEnd?
        /// A read that waits until the other end accepts more data.
        private var wantsRead = false
        private let isEncrypted: Bool
        private var isReady = false
        private var isAnswered = false
        /// The far end is connected, and a TLS handshake is complete.
        var whenReady: (() -> Void)?
        /// The handshake or the connection failed; nil if it was closed without a reason.
        var whenTroubled: (((any Error)?) -> Void)?
        /// The first data arrived, so the server has accepted our certificate too.
        var whenAnswered: (() -> Void)?

        /// The near end.
        init(accepts: @escaping (any Channel) -> EventLoopFuture<ForwardingEnd>?) {
            self.accepts = accepts
            isEncrypted = false
        }

        /// The far end.
        init(isEncrypted: Bool) {
            accepts = nil
            self.isEncrypted = isEncrypted
        }

        func handlerAdded(context: ChannelHandlerContext) {
            self.context = context
        }

        func handlerRemoved(context: ChannelHandlerContext) {
            self.context = nil
            other = nil
        }

        func channelActive(context: ChannelHandlerContext) {
            context.fireChannelActive()
            guard let accepts else {
                if !isEncrypted { becomeReady() }
                return
            }
            guard let connecting = accepts(context.channel) else {
                context.close(promise: nil)
                return
            }
            let bound = NIOLoopBound(self, eventLoop: context.eventLoop)
            connecting.whenComplete { result in
                let near = bound.value
                switch result {
                case .success(let far):
                    guard near.context != nil else { return far.finish() }
                    near.other = far
                    far.other = near
                    near.resumeReading()
                    far.resumeReading()
                case .failure:
                    near.context?.close(promise: nil)
                }
            }
        }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            if !isAnswered {
                isAnswered = true
                whenAnswered?()
            }
            other?.context?.write(data, promise: nil)
        }

        func channelReadComplete(context: ChannelHandlerContext) {
            other?.context?.flush()
            context.fireChannelReadComplete()
        }

        func channelWritabilityChanged(context: ChannelHandlerContext) {
            if context.channel.isWritable { other?.resumeReading() }
            context.fireChannelWritabilityChanged()
        }

        func read(context: ChannelHandlerContext) {
            // During the handshake there is no other end yet.
            let mayRead = accepts == nil && other == nil && !isReady || other?.context?.channel.isWritable == true
            if mayRead { context.read() } else { wantsRead = true }
        }

        private func resumeReading() {
            guard wantsRead, let context else { return }
            wantsRead = false
            read(context: context)
        }

        func channelInactive(context: ChannelHandlerContext) {
            whenTroubled.take()?(isReady ? nil : ChannelError.eof)
            let other = self.other
            self.other = nil
            other?.finish()
            context.fireChannelInactive()
        }

        func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
            if case .handshakeCompleted? = event as? TLSUserEvent { becomeReady() }
            context.fireUserInboundEventTriggered(event)
        }

        private func becomeReady() {
            isReady = true
            whenReady.take()?()
        }

        func errorCaught(context: ChannelHandlerContext, error: any Error) {
            // If a working connection is lost, the library notices; this is not a TLS problem.
            if !isAnswered { whenTroubled.take()?(error) }
            context.close(promise: nil)
        }

        /// Closes after all data was written, at the latest after one second.
        private func finish() {
            other = nil
            guard let context else { return }
            let channel = context.channel
            channel.writeAndFlush(channel.allocator.buffer(capacity: 0)).whenComplete { _ in
                channel.close(mode: .all, promise: nil)
            }
            channel.eventLoop.scheduleTask(in: .seconds(1)) { channel.close(mode: .all, promise: nil) }
        }
    }
#endif
