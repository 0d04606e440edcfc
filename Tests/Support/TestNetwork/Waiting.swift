import ClusterModel
import LocalCluster
import PluginInterfaces

/// Waits for a condition; false if it did not become true in time.
public func eventually(
    within limit: Duration = .seconds(10), _ condition: () async throws -> Bool
) async rethrows -> Bool {
    let deadline = SystemClock.now() + limit
    while true {
        if try await condition() { return true }
        if SystemClock.now() >= deadline { return false }
        do { try await Task.sleep(for: .milliseconds(5)) } catch { return false }
    }
}

/// Waits for a condition; throws an error with the description if it did not become true in time.
package func waitUntil(
    _ description: String, within limit: Duration = .seconds(10), _ condition: () async throws -> Bool
) async throws {
    let isMet = try await eventually(within: limit, condition)
    try Task.checkCancellation()
    if !isMet { throw SystemFailure("not within \(limit): \(description)") }
}
