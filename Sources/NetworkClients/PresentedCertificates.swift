import ClusterModel
import NIOCore
import NIOPosix
package import NIOSSL
import SystemServices

/// Looks at the certificates of a server, to tell why a connection has failed.
///
/// It rejects whatever the server presents. So the handshake is never completed, and the server gets neither a client
/// certificate nor a request.
package enum PresentedCertificates {
    private static let context: NIOSSLContext? = {
        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.trustRoots = .certificates([])
        return try? NIOSSLContext(configuration: configuration)
    }()

    /// The server's own comes first. Empty if it presents none in time.
    ///
    /// - Parameter name: the host name to ask for, if `host` is its address.
    package static func of(
        _ host: String, port: Int, name: String? = nil, within limit: Duration
    ) async -> [NIOSSLCertificate] {
        guard let context, limit > .zero, !Task.isCancelled else { return [] }
        let name = name ?? host
        let time = TimeAmount.nanoseconds(limit.nanosecondsClamped)
        let loop = NameLoops.loop(for: host) ?? loops.next()
        // The first result counts.
        let seen = loop.makePromise(of: [NIOSSLCertificate].self)
        let alarm = loop.scheduleTask(in: time) { seen.succeed([]) }
        defer { alarm.cancel() }
        ClientBootstrap(group: loop).connectTimeout(time).channelInitializer { channel in
            channel.eventLoop.makeCompletedFuture {
                let handler = try NIOSSLClientHandler(
                    context: context, serverHostname: HostLookup.isAddress(name) ? nil : name,
                    customVerificationCallback: { chain, verdict in
                        verdict.succeed(.failed)
                        // Not now, because the channel must not close in the midst of the handshake's step.
                        loop.execute { seen.succeed(chain) }
                    })
                try channel.pipeline.syncOperations.addHandler(handler)
            }
        }.connect(host: host, port: port).whenComplete { result in
            guard case .success(let channel) = result else { return seen.succeed([]) }
            channel.closeFuture.whenComplete { _ in seen.succeed([]) }
            // Past the TLS handler, which would wait for the server's closing message.
            seen.futureResult.whenComplete { _ in
                let tls = try? channel.pipeline.syncOperations.context(handlerType: NIOSSLClientHandler.self)
                tls?.close(promise: nil)
            }
        }
        return await withTaskCancellationHandler {
            (try? await seen.futureResult.get()) ?? []
        } onCancel: {
            seen.succeed([])
        }
    }

    /// Started by the first failure.
    private static let loops = MultiThreadedEventLoopGroup(numberOfThreads: 1)
}
