import NIOCore
import Synchronization

/// The open connections. Their number is limited, because the agent needs file descriptors for PostgreSQL and the
/// store.
///
/// If there are too many, the one that has been idle for longest is closed, so that idle clients cannot block others. A
/// host that has more than half of the connections loses one of its own instead: if none is idle, its newest.
final class Connections: Sendable {
    private struct Entry {
        var channel: any Channel
        var host: String?
        /// Increases with each change; nil while a request is being answered.
        var idleSince: UInt64?
    }

    private struct State {
        var next: UInt64 = 0
        var entries: [UInt64: Entry] = [:]

        /// The connection that has to make room; nil if none may be closed.
        var expendable: UInt64? {
            let greedy = Dictionary(grouping: entries, by: \.value.host).values.first { $0.count > entries.count / 2 }
            let idle = (greedy ?? Array(entries)).filter { $0.value.idleSince != nil }
            return idle.min { $0.value.idleSince ?? 0 < $1.value.idleSince ?? 0 }?.key ?? greedy?.map(\.key).max()
        }
    }

    let maximum: Int
    private let state = Mutex(State())

    init(maximum: Int) {
        self.maximum = maximum
    }

    var channels: [any Channel] { state.withLock { $0.entries.values.map(\.channel) } }

    /// Nil if there is no room and no connection to close.
    func admit(_ channel: any Channel) -> UInt64? {
        let host = channel.remoteAddress?.ipAddress
        let (ticket, evicted) = state.withLock { state -> (UInt64?, (any Channel)?) in
            var evicted: (any Channel)?
            if state.entries.count >= maximum {
                guard let expendable = state.expendable else { return (nil, nil) }
                evicted = state.entries.removeValue(forKey: expendable)?.channel
            }
            state.next += 1
            state.entries[state.next] = Entry(channel: channel, host: host, idleSince: state.next)
            return (state.next, evicted)
        }
        evicted?.close(promise: nil)
        return ticket
    }

    func set(_ ticket: UInt64, isBusy: Bool) {
        state.withLock { state in
            state.next += 1
            state.entries[ticket]?.idleSince = isBusy ? nil : state.next
        }
    }

    func remove(_ ticket: UInt64) {
        state.withLock { _ = $0.entries.removeValue(forKey: ticket) }
    }
}
