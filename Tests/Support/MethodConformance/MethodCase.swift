public import PluginInterfaces

/// One test of a bootstrap or replica method, from ``BootstrapCases`` or ``ReplicaCases``.
public struct MethodCase<Method: Sendable>: Sendable, CustomStringConvertible {
    let scenario: Scenario
    let subject: @Sendable (Method) -> Trial.Subject

    public var name: String { scenario.name }
    public var description: String { name }

    /// Runs the case on a real PostgreSQL. Throws a ``RuleViolation`` if the method fails it.
    ///
    /// PostgreSQL's programs are those in `MATRIARCH_PG_BIN`, or else the newest that are installed.
    ///
    /// - Parameters:
    ///   - timeout: for one call of the method, and for a server to start or to catch up.
    ///   - cancellationTimeout: for the method to end after its task was cancelled.
    ///   - makeMethod: prepares what the method needs, and returns the method. A case may call the method several times.
    public func run(
        timeout: Duration = .seconds(120), cancellationTimeout: Duration = .seconds(30),
        makeMethod: (MethodSite) async throws -> Method
    ) async throws {
        let site = try MethodSite(volume: scenario.volume, hasTablespace: scenario.hasTablespace, timeout: timeout)
        do {
            let method = try await makeMethod(site)
            try await scenario.body(
                Trial(subject: subject(method), site: site, cancellationTimeout: cancellationTimeout))
        } catch {
            await site.remove()
            throw error
        }
        await site.remove()
    }
}

public typealias BootstrapCase = MethodCase<any BootstrapMethod>
public typealias ReplicaCase = MethodCase<any ReplicaCreationMethod>

/// The requirements for every bootstrap method:
///
/// ```swift
/// @Test(arguments: BootstrapCases.all) func conforms(_ methodCase: BootstrapCase) async throws {
///     try await methodCase.run { site in MyBootstrap(backup: try await site.takeBackup()) }
/// }
/// ```
///
/// If the method restores data, and the test has used ``MethodSite/source()``, the new cluster must have the source's rows.
public enum BootstrapCases {
    public static let all = withoutCommands + cases(.failingCommand, .cancelledCommand)
    /// For a method that starts no program.
    public static let withoutCommands = cases(.absentDirectory, .emptyDirectory, .unwritableDirectory)

    static func cases(_ scenarios: Scenario...) -> [BootstrapCase] {
        scenarios.map { BootstrapCase(scenario: $0, subject: { .bootstrap($0) }) }
    }
}

/// The requirements for every replica method:
///
/// ```swift
/// @Test(arguments: ReplicaCases.all) func conforms(_ methodCase: ReplicaCase) async throws {
///     try await methodCase.run { site in MyReplica(backup: try await site.takeBackup()) }
/// }
/// ```
public enum ReplicaCases {
    public static let all = withoutCommands + cases(.failingCommand, .cancelledCommand)
    /// For a method that starts no program.
    public static let withoutCommands = cases(.absentDirectory, .emptyDirectory, .unwritableDirectory, .stoppedSource)
    /// In addition, for a method that implements `outsideDirectories(for:)`.
    public static let tablespaces = cases(.tablespace)
    /// In addition, for a method with `keepsData`.
    public static let oldData = cases(.oldData)

    static func cases(_ scenarios: Scenario...) -> [ReplicaCase] {
        scenarios.map { ReplicaCase(scenario: $0, subject: { .replica($0) }) }
    }
}
