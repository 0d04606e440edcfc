import ClusterModel
import Glibc
import PluginInterfaces
import Synchronization

/// The thread of a `FaultProxy`, which handles all of its sockets in one `poll`.
final class ProxyLoop: @unchecked Sendable {
    // Touched by the proxy's thread alone once that runs.
    private let listener: Int32
    private let target: sockaddr_in
    private let shared: FaultProxy.Shared
    private let closeDelay: Duration
    private var connections: [Connection] = []
    private var ignored: [Int32] = []
    private var fault = FaultProxy.Fault.none
    private var noise = SystemRandomNumberGenerator()
    private var buffer = [UInt8](repeating: 0, count: 64 * 1024)

    private static let mostWaiting = 256 * 1024

    /// The data of one direction.
    private struct Lane {
        var pieces: [(due: Instant, bytes: [UInt8])] = []
        var waiting = 0
        /// Nothing more comes.
        var isEnded = false
        /// When the other side may learn that.
        var endDue = Instant.distantPast
        /// The other side has been informed.
        var isShut = false
    }

    private struct Connection {
        let client: Int32
        let server: Int32
        var requests = Lane()
        var answers = Lane()
        var state = ConnectionState()
    }

    private struct ConnectionState {
        /// Lost or got something that no stream loses or gets: of no use once the fault ends.
        var isTainted = false
        /// The connection is closed in order, once all due data has been written.
        var isOver = false
    }

    init(listener: Int32, target: sockaddr_in, shared: FaultProxy.Shared, closeDelay: Duration) {
        self.listener = listener
        self.target = target
        self.shared = shared
        self.closeDelay = closeDelay
    }

    func run() {
        while takeFault() {
            var polled = [
                pollfd(fd: shared.wake, events: Int16(POLLIN), revents: 0),
                pollfd(fd: takesConnections ? listener : -1, events: Int16(POLLIN), revents: 0),
            ]
            let now = SystemClock.now()
            for connection in connections {
                polled.append(interest(connection, .requests, now))
                polled.append(interest(connection, .answers, now))
            }
            guard poll(&polled, nfds_t(polled.count), timeout(now)) >= 0 || errno == EINTR else { break }
            if polled[0].revents != 0 {
                var bells = [UInt8](repeating: 0, count: 64)
                _ = read(shared.wake, &bells, bells.count)
            }
            move(polled.dropFirst(2).map(\.revents))
            if polled[1].revents != 0 { accept() }
            shared.state.withLock { $0.connections = connections.count }
        }
        for connection in connections { end(connection, reset: false) }
        for descriptor in ignored + [listener] { Glibc.close(descriptor) }
        let waiters = shared.state.withLock { state in
            state.isClosed = true
            state.connections = 0
            defer { state.waiters = [] }
            return state.waiters
        }
        for waiter in waiters { waiter() }
    }

    /// Applies the requested fault. Returns false once the proxy is closed.
    private func takeFault() -> Bool {
        let (wanted, isClosed, waiters) = shared.state.withLock { state in
            defer { state.waiters = [] }
            return (state.fault, state.isClosed, state.waiters)
        }
        defer { for waiter in waiters { waiter() } }
        if isClosed { return false }
        if wanted != fault {
            for connection in connections where connection.state.isTainted { end(connection, reset: true) }
            connections.removeAll(where: \.state.isTainted)
            fault = wanted
        }
        if fault == .cut || fault == .reset {
            for connection in connections { end(connection, reset: fault == .reset) }
            connections = []
        }
        shared.state.withLock { $0.connections = connections.count }
        return true
    }

    /// Whether nothing passes this way for now.
    private func holds(_ direction: FaultProxy.Direction) -> Bool {
        switch fault {
        case .stalled: true
        case .held(let directions): directions.contains(direction)
        default: false
        }
    }

    private var takesConnections: Bool {
        if case .held(let directions) = fault { directions.isEmpty } else { true }
    }

    /// What to wait for at the socket from which the direction's bytes are read. The other direction's are written to it.
    private func interest(_ connection: Connection, _ direction: FaultProxy.Direction, _ now: Instant) -> pollfd {
        let isClient = direction == .requests
        let (reads, writes) =
            isClient ? (connection.requests, connection.answers) : (connection.answers, connection.requests)
        var events: Int32 = 0
        if !holds(direction), !reads.isEnded, reads.waiting < Self.mostWaiting { events |= POLLIN }
        if !holds(isClient ? .answers : .requests), let first = writes.pieces.first, first.due <= now {
            events |= POLLOUT
        }
        // Without interest it is left out: a hang-up would wake the thread over and over.
        let socket = isClient ? connection.client : connection.server
        return pollfd(fd: events == 0 ? -1 : socket, events: Int16(events), revents: 0)
    }

    private func timeout(_ now: Instant) -> Int32 {
        let all = connections.flatMap { [due($0.requests, .requests, now), due($0.answers, .answers, now)] }
        guard let next = all.compactMap(\.self).min() else { return -1 }
        return Int32(clamping: max(0, (next - now).milliseconds) + (next > now ? 1 : 0))
    }

    /// When this direction needs attention again, whatever the sockets do.
    private func due(_ lane: Lane, _ direction: FaultProxy.Direction, _ now: Instant) -> Instant? {
        if holds(direction) { return nil }
        // For a piece that is due already, `poll` waits until the socket takes it.
        if let first = lane.pieces.first { return first.due > now ? first.due : nil }
        return lane.isEnded && !lane.isShut ? lane.endDue : nil
    }

    private func accept() {
        while true {
            let client = Glibc.accept(listener, nil, nil)
            guard client >= 0 else { return }
            _ = fcntl(client, F_SETFD, FD_CLOEXEC)
            _ = fcntl(client, F_SETFL, O_NONBLOCK)
            shared.state.withLock { $0.accepted += 1 }
            if shared.state.withLock({ exchange(&$0.ignoresNext, with: false) }) {
                ignored.append(client)
                continue
            }
            if fault == .cut || fault == .reset {
                close(client, reset: fault == .reset)
                continue
            }
            let server = socket(AF_INET, FaultProxy.streamKind, 0)
            var address = target
            let code = withUnsafePointer(to: &address) { pointer in
                pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                    connect(server, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
                }
            }
            guard server >= 0, code == 0 || errno == EINPROGRESS else {
                if server >= 0 { Glibc.close(server) }
                Glibc.close(client)
                continue
            }
            for descriptor in [client, server] {
                var on: Int32 = 1
                setsockopt(descriptor, Int32(IPPROTO_TCP), TCP_NODELAY, &on, socklen_t(MemoryLayout<Int32>.size))
            }
            connections.append(Connection(client: client, server: server))
        }
    }

    /// Moves what can be moved, given what `poll` said of each connection's two sockets.
    private func move(_ events: [Int16]) {
        var kept: [Connection] = []
        for (index, var connection) in connections.enumerated() {
            let ofClient = Int32(events[index * 2])
            let ofServer = Int32(events[index * 2 + 1])
            let isAlive =
                take(connection.client, ofClient, &connection.requests, &connection.state, .requests)
                && take(connection.server, ofServer, &connection.answers, &connection.state, .answers)
                && give(connection.server, &connection.requests, .requests)
                && give(connection.client, &connection.answers, .answers)
            if isAlive, !connection.state.isOver, !(connection.requests.isShut && connection.answers.isShut) {
                kept.append(connection)
            } else {
                end(connection, reset: !isAlive)
            }
        }
        connections = kept
    }

    /// Reads from a socket; false when its connection is broken.
    private func take(
        _ socket: Int32, _ events: Int32, _ lane: inout Lane, _ state: inout ConnectionState,
        _ direction: FaultProxy.Direction
    ) -> Bool {
        let isAnswer = direction == .answers
        guard events & (POLLIN | POLLHUP | POLLERR) != 0, !lane.isEnded, !holds(direction) else { return true }
        let count = recv(socket, &buffer, buffer.count, 0)
        if count < 0 { return errno == EAGAIN || errno == EINTR }
        if count == 0 {
            lane.isEnded = true
            if !isAnswer, closeDelay > .zero { lane.endDue = SystemClock.now() + closeDelay }
            return true
        }
        var bytes = Array(buffer.prefix(count))
        var due = Instant.distantPast
        switch fault {
        case .answersLost where isAnswer, .requestsLost where !isAnswer:
            state.isTainted = true
            return true
        case .answersCut where isAnswer:
            state.isOver = true
            return true
        case .answered(let text) where isAnswer:
            bytes = Array(text.utf8)
            state.isOver = true
        case .garbage where isAnswer:
            state.isTainted = true
            for index in bytes.indices { bytes[index] = .random(in: 0...255, using: &noise) }
        case .crumbs(let size) where isAnswer && size > 0:
            // A millisecond apart, so that the network does not join them again.
            var next = max(SystemClock.now(), lane.pieces.last?.due ?? .distantPast)
            for start in stride(from: 0, to: count, by: size) {
                next = next + .milliseconds(1)
                lane.pieces.append((next, Array(bytes[start..<min(start + size, count)])))
            }
            lane.waiting += count
            return true
        case .answersSlow(let delay) where isAnswer: due = SystemClock.now() + delay
        case .slow(let delay): due = SystemClock.now() + delay
        case .none, .cut, .reset, .stalled, .held, .answersLost, .requestsLost, .garbage, .answersSlow, .crumbs,
            .answersCut, .answered:
            break
        }
        lane.pieces.append((due, bytes))
        lane.waiting += count
        return true
    }

    /// Writes due data to a socket. Returns false if its connection is broken.
    private func give(_ socket: Int32, _ lane: inout Lane, _ direction: FaultProxy.Direction) -> Bool {
        guard !holds(direction) else { return true }
        let now = SystemClock.now()
        while let first = lane.pieces.first, first.due <= now {
            let count = send(socket, first.bytes, first.bytes.count, Int32(truncatingIfNeeded: MSG_NOSIGNAL))
            // Not connected so far counts as full.
            if count < 0 { return errno == EAGAIN || errno == EINTR || errno == ENOTCONN }
            lane.waiting -= count
            if count < first.bytes.count {
                lane.pieces[0].bytes.removeFirst(count)
                return true
            }
            lane.pieces.removeFirst()
        }
        if lane.isEnded, lane.pieces.isEmpty, !lane.isShut, lane.endDue <= now {
            lane.isShut = true
            shutdown(socket, Int32(SHUT_WR))
        }
        return true
    }

    private func end(_ connection: Connection, reset: Bool) {
        close(connection.client, reset: reset)
        close(connection.server, reset: reset)
    }

    private func close(_ descriptor: Int32, reset: Bool) {
        if reset {
            var now = linger(l_onoff: 1, l_linger: 0)
            setsockopt(descriptor, SOL_SOCKET, SO_LINGER, &now, socklen_t(MemoryLayout<linger>.size))
        }
        Glibc.close(descriptor)
    }
}
