import CLibPQ
import ClusterModel
import Glibc

extension PostgresConnection {
    /// The kind of a message with WAL, its position, the end of the server's WAL and the time come before the data.
    private static let messageHeader = 25

    /// Fetches a few bytes of WAL over a replication connection, without a slot. It confirms no position to the server.
    func wal(from start: LSN, count: Int, on timeline: Timeline, until: Instant) async throws(PostgresError) -> [UInt8]
    {
        let command = "START_REPLICATION PHYSICAL \(start) TIMELINE \(timeline.number)"
        return try await cancellable { connection throws(PostgresError) in
            _ = try connection.exchange(command, until: until, atCopy: .read) { PQsendQuery($0, command) }
            var bytes: [UInt8] = []
            while bytes.count < count, let message = try connection.nextMessage(until: until) {
                if message.first == UInt8(ascii: "w") { bytes += message.dropFirst(Self.messageHeader).prefix(count) }
            }
            // The server may have ended the stream itself, at the end of a timeline.
            try? connection.endStream(until: until)
            guard bytes.count >= count else { throw PostgresError(.malformed, "the WAL at \(start) is incomplete") }
            return Array(bytes.prefix(count))
        }
    }

    /// Nil at the end of the stream.
    private func nextMessage(until: Instant) throws(PostgresError) -> [UInt8]? {
        while let handle {
            var buffer: UnsafeMutablePointer<CChar>?
            let length = PQgetCopyData(handle, &buffer, 1)
            defer { PQfreemem(buffer) }
            switch length {
            case 0: try ready(handle, Int16(POLLIN), until)
            case -1: return nil
            case ..<0: throw lost(handle)
            default: return Array(UnsafeRawBufferPointer(start: buffer, count: Int(length)))
            }
        }
        return nil
    }

    /// An orderly end keeps errors out of the server's log.
    private func endStream(until: Instant) throws(PostgresError) {
        guard let handle else { return }
        guard PQputCopyEnd(handle, nil) == 1, PQflush(handle) == 0 else { throw lost(handle) }
        while try nextMessage(until: until) != nil {}
        _ = try exchange("", until: until) { _ in 1 }
    }
}
