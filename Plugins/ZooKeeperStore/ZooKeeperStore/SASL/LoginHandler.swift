#if ZooKeeper
    import Dispatch
    import NIOCore

    /// Logs in on a forwarded connection before the client library learns that it is connected.
    ///
    /// The library's first packet asks for the session. This handler keeps the answer back, exchanges the SASL packets, and
    /// then passes everything on unchanged. So no request reaches a server without the login. The library's own timeout is
    /// the deadline: it closes a connection that does not answer.
    ///
    /// Used only on its channel's loop.
    final class LoginHandler: ChannelDuplexHandler {
        typealias InboundIn = ByteBuffer
        typealias InboundOut = ByteBuffer
        typealias OutboundIn = ByteBuffer
        typealias OutboundOut = ByteBuffer

        private enum Phase {
            /// The client's first packet is not complete.
            case new
            /// The next token is being made.
            case thinking
            case awaitingSession(any SASLExchange, first: [UInt8])
            case awaitingChallenge(any SASLExchange)
            case passing
            case failed
        }

        /// Tickets with many groups have up to 64 kB.
        private static let largest = 1 << 20
        private static let operation: Int32 = 102

        private let login: SASLLogin
        private let target: Forwarder.Target
        private var phase = Phase.new
        private var context: ChannelHandlerContext?
        private var fromClient = ByteBuffer()
        private var fromServer = ByteBuffer()
        /// The server's answer to the request for a session.
        private var session: ByteBuffer?
        private var steps: Int32 = 0

        init(_ login: SASLLogin, target: Forwarder.Target) {
            self.login = login
            self.target = target
        }

        func handlerAdded(context: ChannelHandlerContext) { self.context = context }
        func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }

        // MARK: From the client

        func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
            if case .passing = phase { return context.write(data, promise: promise) }
            fromClient.writeImmutableBuffer(Self.unwrapOutboundIn(data))
            promise?.succeed(())
            guard fromClient.readableBytes <= Self.largest else { return fail(nil) }
            guard case .new = phase, let length = Self.length(fromClient) else { return }
            // A command of four letters needs no login.
            if length > Self.largest { return pass() }
            guard let request = fromClient.readSlice(length: 4 + length) else { return }
            phase = .thinking
            let loop = context.eventLoop
            let bound = NIOLoopBound(self, eventLoop: context.eventLoop)
            // Without a ticket, the server is not even asked for a session.
            login.begin(at: target) { exchange in
                loop.execute {
                    guard let exchange else { return bound.value.fail(nil) }
                    bound.value.step(exchange, []) { handler, token in
                        handler.phase = .awaitingSession(exchange, first: token ?? [])
                        handler.context?.writeAndFlush(Self.wrapOutboundOut(request), promise: nil)
                    }
                }
            }
        }

        // MARK: From the server

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            if case .passing = phase { return context.fireChannelRead(data) }
            fromServer.writeImmutableBuffer(Self.unwrapInboundIn(data))
            guard let length = Self.length(fromServer) else { return }
            guard max(length, fromServer.readableBytes) <= Self.largest else { return fail(Self.strange) }
            switch phase {
            case .awaitingSession(let exchange, let first):
                guard let answer = fromServer.readSlice(length: 4 + length) else { return }
                session = answer
                // Length, protocol version, lifetime. An expired session has none, and the library has to hear that.
                guard let lifetime: Int32 = answer.getInteger(at: 8), lifetime > 0 else { return pass() }
                send(first, exchange)
            case .awaitingChallenge(let exchange):
                guard let answer = fromServer.readSlice(length: 4 + length) else { return }
                take(answer, exchange)
            case .new, .thinking, .passing, .failed: break
            }
        }

        /// Length, number, last transaction, error, and the token with its length.
        private func take(_ answer: ByteBuffer, _ exchange: any SASLExchange) {
            guard answer.getInteger(at: 4) == steps, let error: Int32 = answer.getInteger(at: 16), steps < 10 else {
                return fail(Self.strange)
            }
            guard error == 0 else { return fail(LoginProblem(exchange.refusal)) }
            let count = max(0, Int(answer.getInteger(at: 20, as: Int32.self) ?? 0))
            step(exchange, answer.getBytes(at: 24, length: count) ?? []) { handler, token in
                if let token { return handler.send(token, exchange) }
                handler.login.note(nil, at: handler.target)
                handler.pass()
            }
        }

        func channelInactive(context: ChannelHandlerContext) {
            phase = .failed
            context.fireChannelInactive()
        }

        // MARK: Steps

        private func step(
            _ exchange: any SASLExchange, _ challenge: [UInt8],
            then: @escaping @Sendable (LoginHandler, [UInt8]?) -> Void
        ) {
            guard let loop = context?.eventLoop else { return }
            phase = .thinking
            let bound = NIOLoopBound(self, eventLoop: loop)
            login.queue.async {
                let result = Result { () throws(LoginProblem) in try exchange.step(challenge) }
                loop.execute {
                    guard case .thinking = bound.value.phase else { return }
                    switch result {
                    case .success(let token): then(bound.value, token)
                    case .failure(let problem): bound.value.fail(problem)
                    }
                }
            }
        }

        private func send(_ token: [UInt8], _ exchange: any SASLExchange) {
            steps += 1
            phase = .awaitingChallenge(exchange)
            var packet = ByteBuffer()
            packet.writeMultipleIntegers(
                Int32(clamping: 12 + token.count), steps, Self.operation, Int32(clamping: token.count))
            packet.writeBytes(token)
            context?.writeAndFlush(Self.wrapOutboundOut(packet), promise: nil)
        }

        /// Hands over what was kept back, and steps aside.
        private func pass() {
            phase = .passing
            guard let context else { return }
            if fromClient.readableBytes > 0 { context.writeAndFlush(Self.wrapOutboundOut(fromClient), promise: nil) }
            for part in [session, fromServer] {
                if let part, part.readableBytes > 0 { context.fireChannelRead(Self.wrapInboundOut(part)) }
            }
            context.fireChannelReadComplete()
            fromClient = ByteBuffer()
            fromServer = ByteBuffer()
            session = nil
        }

        private func fail(_ problem: LoginProblem?) {
            if case .failed = phase { return }
            phase = .failed
            if let problem { login.note(problem, at: target) }
            context?.close(promise: nil)
        }

        private static let strange = LoginProblem(
            "the server does not answer as ZooKeeper does; check the port in zookeeper.hosts, and use_ssl")

        private static func length(_ buffer: ByteBuffer) -> Int? {
            buffer.getInteger(at: buffer.readerIndex, as: UInt32.self).map(Int.init)
        }
    }
#endif
