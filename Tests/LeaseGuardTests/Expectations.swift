import ClusterModel
import TestServers
import Testing

@testable import LeaseGuard

/// A deadline that no test reaches. If PostgreSQL is stopped before it, there was another reason.
/// The guard refuses one that is more than 300 s away.
let distant = Duration.seconds(280)

/// Replaces a file with a named pipe, which does not answer.
func hang(_ path: String) async throws {
    try await Shell.runAsAccount("sh -c 'rm -f \(path) && mkfifo \(path)'")
}

/// When no process works in the data directory any more.
func gone(_ server: GuardedServer, within: Duration = .seconds(60)) async throws -> Instant {
    try await waitUntil("it has stopped", within: within) { processes(in: server.data).isEmpty }
    return BootClock.now
}

/// Expects the guard to say no; gives the reason.
@discardableResult
func refused(
    sourceLocation: SourceLocation = #_sourceLocation, _ body: () async throws(GuardError) -> Void
) async -> String? {
    do {
        try await body()
        Issue.record("it was not refused", sourceLocation: sourceLocation)
        return nil
    } catch {
        #expect(error.code == .refused, "\(error)", sourceLocation: sourceLocation)
        return error.message
    }
}
