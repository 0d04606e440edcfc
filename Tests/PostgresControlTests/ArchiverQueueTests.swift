import ClusterModel
import Testing

@testable import PostgresControl

/// The status files, without a server.
struct ArchiverQueueTests {
    private let first = "000000010000000000000003"
    private let last = "00000001000000000000000D"

    /// Both segments are waiting.
    private func withQueue(_ body: (ArchiverQueue) throws -> Void) throws {
        let data = try Files.temporaryDirectory("matriarch-queue")
        defer { try? Files.removeTree(data) }
        for directory in ["/pg_wal", "/pg_wal/archive_status"] {
            try Files.makeDirectory(data + directory, mode: 0o700)
        }
        for name in [first, last] {
            try Files.replace("\(data)/pg_wal/\(name)", with: [], mode: 0o600)
            try UnarchivedWAL.mark(name, as: .ready, dataDirectory: data)
        }
        try body(ArchiverQueue(dataDirectory: data))
    }

    @Test func `a withheld file never counts as finished, and returns to the queue`() throws {
        try withQueue { queue in
            #expect(try queue.withhold(first))
            #expect(!queue.isWaiting(first) && !queue.isFinished(first))
            try queue.returnWithheld()
            #expect(queue.isWaiting(first))
        }
    }

    @Test func `the last segment of a backup is known for as long as it waits`() throws {
        try withQueue { queue in
            let text = "START WAL LOCATION: 0/3000028 (file \(first))\nSTOP WAL LOCATION: 0/D000138 (file \(last))\n"
            try Files.replace(
                "\(queue.dataDirectory)/pg_wal/\(first).00000028.backup", with: Array(text.utf8), mode: 0o600)
            #expect(try queue.backupEnds() == [last])
            try UnarchivedWAL.markArchived(last, dataDirectory: queue.dataDirectory)
            #expect(try queue.backupEnds() == [])
        }
    }
}
