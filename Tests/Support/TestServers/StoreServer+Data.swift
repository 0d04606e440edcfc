import Glibc
import LocalCluster

extension StoreServer {
    package func waitUntilServing(within limit: Duration = .seconds(90)) async throws {
        guard await eventually(within: limit, { mode != nil }) else {
            throw SystemFailure("\(name) does not serve: \(log)")
        }
    }

    /// Replaces a dead server's data with that of another directory. Nil: the server starts empty.
    ///
    /// Keeps what identifies the server in its cluster.
    package func replaceData(with copy: String?) throws {
        try check(pid.map { !isAlive($0) } ?? true, "\(name) still runs")
        let source = copy.map { "cp -a '\($0)/.' '\(dataDirectory)/'" } ?? "true"
        let result = try CommandResult.run(
            [
                "/bin/sh", "-c",
                "cd '\(dataDirectory)' && find . -mindepth 1 ! -name myid -delete && \(source)",
            ], account: nil, directory: String(dataDirectory.dropLast(5)), within: 30)
        try check(result.status == 0, "the data of \(name) could not be replaced: \(result.output)")
    }

    /// Copies what a dead server knows.
    package func copyData(to copy: String) throws {
        try check(pid.map { !isAlive($0) } ?? true, "\(name) still runs")
        let result = try CommandResult.run(
            ["/bin/sh", "-c", "rm -rf '\(copy)' && cp -a '\(dataDirectory)' '\(copy)'"], account: nil,
            directory: String(dataDirectory.dropLast(5)),
            within: 30)
        try check(result.status == 0, "the data of \(name) could not be copied: \(result.output)")
    }
}
