import AsyncHTTPClient
package import ClusterModel
package import HighAvailability
package import Logging
import NIOCore
import NIOHTTP1
import NIOPosix
import NIOSSL
import NetworkClients
import PluginInterfaces
import Synchronization
import SystemServices

/// Calls the REST APIs of the other members, for the agent and for operators' commands.
///
/// A process shares one client, which has its own thread. Every call has a deadline and is neither retried nor
/// redirected.
package final class PeerClient: Sendable {
    private static let loops = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    /// Streams are read on the client's own thread, so that a heartbeat wakes no other.
    private static let loopExecutor = LoopExecutor(loops.next())
    /// Status documents are small; a larger answer is invalid.
    static let maximumAnswer = 4 << 20

    /// The settings of new requests.
    private struct Credentials {
        var settings: PeerClientSettings
        var tls: ClientTLS
        /// Until then, the HTTP client's own configuration applies.
        var isChanged = false
    }

    private let http: SingleAttemptHTTPClient
    private let credentials: Mutex<Credentials>
    private let logger: Logger
    private let followers = Followers()
    /// The reason that the log has for each member to which there is no TLS connection.
    private let loggedReasons = Mutex<[String: String]>([:])

    /// Throws if the certificate or its key cannot be read. CAs that cannot be read only make calls with TLS fail.
    package init(settings: PeerClientSettings = PeerClientSettings(), logger: Logger) throws {
        let tls = try settings.readTLS()
        self.credentials = Mutex(Credentials(settings: settings, tls: tls))
        self.logger = logger
        // The idle timeout is below the servers' own, so that no call meets a connection that is being closed.
        self.http = SingleAttemptHTTPClient(
            tls: tls.configuration, connectTimeout: .seconds(5), idleTimeout: .seconds(4), on: Self.loops)
    }

    /// Uses other credentials and certificates from the next request on. If one cannot be read, throws and changes
    /// nothing.
    package func use(_ settings: PeerClientSettings) throws {
        let tls = try settings.readTLS()
        // Refuses a key that does not belong to the certificate.
        _ = try tls.makeContext()
        credentials.withLock { $0 = Credentials(settings: settings, tls: tls, isChanged: true) }
    }

    /// A member's status. Ignores the HTTP status: a member that is not the primary answers 503.
    package func status(
        of name: String, apiURL: String, within: Duration
    ) async -> Result<PeerStatus, PeerError> {
        let askedAt = SystemClock.now()
        do throws(PeerError) {
            let url = try PeerURL(apiURL)
            var request = request("GET", url.whole)
            // The caller bases a decision on the answer.
            request.headers.add(name: "cache-control", value: "no-cache")
            let answer = try await execute(request, within: within)
            guard let document = (try? JSONValue.parse(answer.body))?.object else {
                throw .badAnswer("\(url.whole) answered \(answer.status) without a status document")
            }
            return .success(PeerStatus.read(name: name, document: document, askedAt: askedAt))
        } catch {
            return .failure(error)
        }
    }

    /// Whether something answers HTTP at this address.
    ///
    /// - Parameter own: the caller's identity, if it looks for another agent with its name. Then its own answer does not count,
    ///   nor does one that names another member or another cluster.
    package func isAlive(apiURL: String, namesakeOf own: MemberIdentity? = nil, within: Duration) async -> Bool {
        do throws(PeerError) {
            let url = try PeerURL(apiURL)
            let answer = try await execute(request("GET", url.with(path: "/patroni")), within: within)
            guard let own, let document = try? JSONValue.parse(answer.body) else { return true }
            return NameCheck.mayBeNamesake(document, of: own)
        } catch {
            return false
        }
    }

    /// Calls any endpoint of a member's API. The path of `base`, its `api_url`, is replaced.
    ///
    /// A request that reads is repeated with the password if the member asks for it, or has masked something.
    package func call(
        method: String, base: String, path: String, body: JSONValue? = nil, within: Duration
    ) async -> Result<(status: Int, body: String), PeerError> {
        do throws(PeerError) {
            var request = request(method, try PeerURL(base).with(path: path))
            // An operator wants to see what is now, not what was a second ago.
            if method == "GET" { request.headers.add(name: "cache-control", value: "no-cache") }
            if let body {
                request.headers.replaceOrAdd(name: "content-type", value: "application/json")
                request.body = .bytes(ByteBuffer(string: body.serialized()))
            }
            let settings = credentials.withLock { $0.settings }
            for case (let name, let text?) in [("operator", settings.operatorName), ("reason", settings.reason)]
            where method != "GET" {
                let encoded = PercentEncoding.encode(text.utf8.prefix(300)) { _ in false }
                request.headers.add(name: "x-matriarch-" + name, value: encoded)
            }
            let deadline = SystemClock.now() + within
            var answer = try await execute(request, within: within)
            let isProtected = answer.status == 401 && DiagnosticEndpoints.contain(path)
            // The search for a sequence is slow, and most answers lack the mask's character.
            let isMasked =
                Mask.text.utf8.allSatisfy(answer.body.contains)
                && answer.body.firstRange(of: "\"\(Mask.text)".utf8) != nil
            if method == "GET", isProtected || isMasked,
                settings.readsProtectedDecisions, let username = settings.username, let password = settings.password
            {
                request.setBasicAuth(username: username, password: password)
                answer = try await execute(request, within: deadline - SystemClock.now())
            }
            return .success((answer.status, String(decoding: answer.body, as: UTF8.self)))
        } catch {
            return .failure(error)
        }
    }

    /// Follows a member's status over one long-lived connection, which is reopened whenever it ends.
    ///
    /// The stream lasts until the reader stops or the client shuts down, and keeps only the newest event. Missing
    /// heartbeats are always detected and reported as `.ended`. Ask for the heartbeats themselves only if you need
    /// them: each wakes a thread.
    ///
    /// - Parameter observe: gets every event and heartbeat on the client's own thread, and must not block.
    package func follow(
        name: String, apiURL: String, heartbeats: Bool = false,
        observe: @escaping @Sendable (PeerWord) -> Void = { _ in }
    ) -> AsyncStream<PeerWord> {
        let (words, continuation) = AsyncStream.makeStream(of: PeerWord.self, bufferingPolicy: .bufferingNewest(16))
        let follower = PeerFollower(
            name: name, apiURL: apiURL,
            open: { [weak self] url in
                guard let self else { throw PeerError.shutDown }
                do {
                    return try await self.http.openStream(self.request("GET", url))
                } catch {
                    throw await self.examined(error, url: url, within: PeerFollower.silence, left: .seconds(2))
                }
            }, loop: Self.loopExecutor.loop, logger: logger)
        let task = Task(executorPreference: Self.loopExecutor) {
            await follower.run { word in
                if heartbeats || word != .heartbeat { continuation.yield(word) }
                observe(word)
            }
            continuation.finish()
        }
        let ticket = followers.add(task)
        continuation.onTermination = { [followers] _ in
            task.cancel()
            followers.remove(ticket)
        }
        return words
    }

    /// Ends all streams and connections. The client cannot be used afterwards.
    ///
    /// Takes only a moment: a connection attempt to a host that is down ends later.
    package func shutdown() async {
        for task in followers.close() {
            task.cancel()
            await task.value
        }
        _ = await withDeadline(Self.shutdownPatience) { [http] in await http.shutdown() }
    }

    private static let shutdownPatience: Duration = .milliseconds(250)

    // MARK: Parts

    func request(_ method: String, _ url: String) -> HTTPClientRequest {
        var request = HTTPClientRequest(url: url)
        request.method = .RAW(value: method)
        request.headers.add(name: "user-agent", value: "Matriarch")
        let credentials = credentials.withLock { $0 }
        // Do not offer the password for reading. The address comes from the store, and whoever can write there must
        // not collect it.
        if !["GET", "HEAD", "OPTIONS"].contains(method), let username = credentials.settings.username,
            let password = credentials.settings.password
        {
            request.setBasicAuth(username: username, password: password)
        }
        if credentials.isChanged { request.tlsConfiguration = credentials.tls.configuration }
        return request
    }

    func execute(
        _ request: HTTPClientRequest, within: Duration
    ) async throws(PeerError) -> SingleAttemptHTTPClient.Answer {
        guard !followers.isClosed else { throw .shutDown }
        let deadline = SystemClock.now() + within
        do {
            if let answer = try await http.send(request, maximumBytes: Self.maximumAnswer, within: within) {
                loggedReasons.withLock { if !$0.isEmpty { $0[Self.base(of: request.url)] = nil } }
                return answer
            }
        } catch {
            throw await examined(error, url: request.url, within: within, left: deadline - SystemClock.now())
        }
        throw .timedOut(within)
    }

    /// Finds out why a request has failed. Logs a problem with TLS once, because it does not pass by itself.
    private func examined(_ error: any Error, url: String, within: Duration, left: Duration) async -> PeerError {
        let failure = await http.failure(error, url: url, tls: credentials.withLock { $0.tls }, left: left)
        let explained = Self.explained(failure, url: url, within: within)
        guard PeerError.isAboutTLS(failure.reason), !Task.isCancelled else { return explained }
        let isNew = loggedReasons.withLock { reasons in
            if reasons.count >= 1000 { reasons = [:] }
            return reasons.updateValue(failure.reason, forKey: Self.base(of: url)) != failure.reason
        }
        if isNew { logger.warning("cannot ask \(explained)") }
        return explained
    }

    static func explained(_ error: any Error, url: String, within: Duration) -> PeerError {
        error as? PeerError ?? explained(HTTPFailure(error), url: url, within: within)
    }

    private static func explained(_ failure: HTTPFailure, url: String, within: Duration) -> PeerError {
        switch failure.cause {
        case .answerTimeout: .timedOut(within)
        case .shutDown: .shutDown
        case .connectTimeout, .tls, .other: .unreachable("\(base(of: url)): \(failure.reason)")
        }
    }

    private static func base(of url: String) -> String { (try? PeerURL(url).base) ?? url }
}

/// Runs tasks on an event loop's thread. They must not block.
private final class LoopExecutor: TaskExecutor {
    let loop: any EventLoop

    init(_ loop: any EventLoop) {
        self.loop = loop
    }

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        loop.execute { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }
}

/// The tasks behind the streams, so that none outlives the client.
private final class Followers: Sendable {
    private struct State {
        var next = 0
        var tasks: [Int: Task<Void, Never>] = [:]
        var isClosed = false
    }

    private let state = Mutex(State())

    var isClosed: Bool { state.withLock { $0.isClosed } }

    func add(_ task: Task<Void, Never>) -> Int {
        let (ticket, isClosed) = state.withLock { state in
            state.next += 1
            if !state.isClosed { state.tasks[state.next] = task }
            return (state.next, state.isClosed)
        }
        if isClosed { task.cancel() }
        return ticket
    }

    func remove(_ ticket: Int) {
        state.withLock { _ = $0.tasks.removeValue(forKey: ticket) }
    }

    func close() -> [Task<Void, Never>] {
        state.withLock { state in
            state.isClosed = true
            defer { state.tasks = [:] }
            return Array(state.tasks.values)
        }
    }
}
