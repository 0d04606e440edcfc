/// `postmaster.pid`, in which a running server describes itself.
package struct PostmasterFile: Hashable, Sendable {
    package enum Status: String, Hashable, Sendable {
        case starting
        case stopping
        /// The server accepts connections.
        case ready
        /// The server is in recovery and accepts no connections (`hot_standby` is off).
        case standby
    }

    package var processID: Int32
    package var dataDirectory: String
    /// Seconds since 1970.
    package var startTime: Int64
    package var port: Int?
    package var socketDirectory: String?
    package var listenAddress: String?
    /// Nil if the line is missing, early in the start or with a single-user server.
    package var status: Status?
    /// A single-user server writes a negative process ID.
    package var isSingleUser: Bool

    /// Parses the file's text; nil if it is empty, incomplete or invalid.
    package init?(text: String) {
        let lines = text.split(separator: "\n", omittingEmptySubsequences: false).map { $0.trimmed }
        guard lines.count >= 3, let number = Int32(lines[0]), number != 0, number != .min, let start = Int64(lines[2]),
            start > 0, !lines[1].isEmpty
        else { return nil }
        processID = abs(number)
        isSingleUser = number < 0
        dataDirectory = String(lines[1])
        startTime = start
        func line(_ index: Int) -> String? {
            index < lines.count && !lines[index].isEmpty ? String(lines[index]) : nil
        }
        port = line(3).flatMap { Int($0) }
        socketDirectory = line(4)
        listenAddress = line(5)
        status = line(7).flatMap { Status(rawValue: $0) }
    }

    /// Reads the file of a data directory; nil if it is missing or invalid.
    package static func read(dataDirectory: String) -> PostmasterFile? {
        guard let text = try? Files.readText(dataDirectory + "/postmaster.pid") else { return nil }
        return PostmasterFile(text: text)
    }
}
