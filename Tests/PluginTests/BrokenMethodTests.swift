import Logging
import PluginInterfaces
import TestServers
import Testing

@testable import MethodConformance

/// A method of either kind that does what a closure says.
private struct Method: BootstrapMethod, ReplicaCreationMethod {
    var worksWithoutUpstream = false
    var keepsData = false
    var body: @Sendable (JobContext) async throws -> Void

    func outsideDirectories(for tablespaces: [String]) -> OutsideDirectories? { OutsideDirectories() }
    func createDataDirectory(_ context: JobContext) async throws(PluginFailure) { try await createReplica(context) }

    func createReplica(_ context: JobContext) async throws(PluginFailure) {
        do {
            try await body(context)
        } catch {
            throw PluginFailure("\(error)")
        }
    }
}

extension JobContext {
    /// Runs a script that has the variables `data`, `source` and `bin`, and the function `copy`.
    fileprivate func shell(_ script: String) async throws {
        let variables = [
            "data": dataDirectory, "source": upstream?.connectionString ?? "host=/nonexistent", "bin": binary(""),
        ]
        let copy = #"copy() { "$bin/pg_basebackup" -N -c fast -D "$data" -d "$source" "$@"; }; "#
        let end = await run(PluginCommand("/bin/sh", ["-ec", copy + script], environment: variables), nil)
        guard end.isSuccess else { throw Trouble("the script \(end.explanation)") }
    }

    fileprivate var password: String {
        let line = readText(superuserPasswordFile ?? upstream?.passfile ?? "")?.dropLast()
        return String(line?.split(separator: ":").last ?? "")
    }
}

/// A mistake that a plugin's author could make, and how a case must report it.
struct MethodMistake: Sendable, CustomTestStringConvertible {
    let testDescription: String
    let scenario: Scenario
    let rule: RuleViolation.Rule
    let finding: String
    fileprivate let method: Method

    fileprivate init(
        _ name: String, _ scenario: Scenario, _ rule: RuleViolation.Rule, _ finding: String, _ method: Method
    ) {
        testDescription = name
        self.scenario = scenario
        self.rule = rule
        self.finding = finding
        self.method = method
    }
}

/// The conformance cases find what they are meant to find.
@Suite(.serialized) struct BrokenMethodTests {
    private static let initdb = #""$bin/initdb" -N -U dba -D "$data""#

    static let ofReplicas: [MethodMistake] = [
        MethodMistake(
            "loses a file", .absentDirectory, .completeness, "relations are missing: pg_seclabel",
            Method { try await $0.shell(#"copy; rm "$data"/base/*/3596"#) }),
        MethodMistake(
            "copies a part of a table", .absentDirectory, .completeness, "the source's rows",
            Method { context in
                let path = #"$("$bin/psql" -XAt "$source" -c "SELECT pg_relation_filepath('conformance_rows')")"#
                try await context.shell(#"copy; truncate -s 8192 "$data/\#(path)""#)
            }),
        MethodMistake(
            "makes another cluster", .absentDirectory, .completeness, "another cluster",
            Method { try await $0.shell(initdb) }),
        MethodMistake(
            "goes on in the background", .absentDirectory, .completeness, "still used",
            Method { try await $0.shell(#"mkdir "$data"; exec >"$data/rest" 2>&1; sleep 600 &"#) }),
        MethodMistake(
            "replaces a mount point", .emptyDirectory, .completeness, "mount point",
            Method { try await $0.shell(#"rmdir "$data"; copy"#) }),
        MethodMistake(
            "hides that the upstream is down", .stoppedSource, .failure, "upstream was down",
            Method { try await $0.shell("copy || true") }),
        MethodMistake(
            "wrongly claims to need no upstream", .stoppedSource, .completeness, "worksWithoutUpstream",
            Method(worksWithoutUpstream: true) { try await $0.shell("copy") }),
        MethodMistake(
            "cannot replace old data", .oldData, .completeness, "with old data",
            Method(keepsData: true) { try await $0.shell("copy") }),
        MethodMistake(
            "shares the source's tablespace", .tablespace, .completeness, "pg_tblspc links to",
            Method {
                try await $0.shell(#"mkdir -p "$data/pg_tblspc"; ln -s "$PWD/source/tablespace" "$data/pg_tblspc/1""#)
            }),
        MethodMistake(
            "passes the password as an argument", .absentDirectory, .passwords, "in a command line",
            Method { try await $0.shell(": \($0.password)") }),
    ]

    static let ofBootstraps: [MethodMistake] = [
        MethodMistake(
            "leaves a server running", .absentDirectory, .completeness, "still used",
            Method { try await $0.shell(initdb + #"; "$bin/pg_ctl" -D "$data" -l log -o "-h '' -k $PWD" start"#) }),
        MethodMistake(
            "ignores the superuser's name", .absentDirectory, .completeness, "dba",
            Method { try await $0.shell(#""$bin/initdb" -N -D "$data""#) }),
        MethodMistake(
            "does not quote the path", .emptyDirectory, .completeness, "a new volume",
            Method { try await $0.shell(#""$bin/initdb" -N -U dba -D $data"#) }),
        MethodMistake(
            "hides an error in its script", .unwritableDirectory, .failure, "without the permission",
            Method { try await $0.shell(initdb + " || true") }),
        MethodMistake(
            "ignores its second command's status", .failingCommand, .failure, "initdb",
            Method { context in
                try await context.shell("true")
                try? await context.shell(initdb)
            }),
        MethodMistake(
            "takes a cancellation for success", .cancelledCommand, .failure, "after a cancellation",
            Method { try? await $0.shell(initdb) }),
        MethodMistake(
            "shields a command from cancellation", .cancelledCommand, .cancellation, "has not ended",
            Method { context in try await Task { try await context.shell(initdb) }.value }),
        MethodMistake("runs no command", .cancelledCommand, .cancellation, "withoutCommands", Method { _ in }),
        MethodMistake(
            "logs the password", .absentDirectory, .passwords, "in the log",
            Method { $0.logger.debug("logging in", metadata: ["password": "\($0.password)"]) }),
        MethodMistake(
            "throws the password", .unwritableDirectory, .passwords, "in its error",
            Method { throw Trouble("cannot use \($0.password)") }),
    ]

    @Test(arguments: ofReplicas) func replica(_ mistake: MethodMistake) async throws {
        try await expect(mistake, from: ReplicaCases.cases(mistake.scenario)[0], mistake.method)
    }

    @Test(arguments: ofBootstraps) func bootstrap(_ mistake: MethodMistake) async throws {
        try await expect(mistake, from: BootstrapCases.cases(mistake.scenario)[0], mistake.method)
    }

    private func expect<Kind>(_ mistake: MethodMistake, from methodCase: MethodCase<Kind>, _ method: Kind) async throws
    {
        // A method that never ends fails with any limit.
        let limit = Duration.seconds(mistake.rule == .cancellation ? 1 : 30)
        let violation = try await #require(throws: RuleViolation.self) {
            try await methodCase.run(cancellationTimeout: limit) { _ in method }
        }
        #expect(violation.rule == mistake.rule, "\(violation)")
        #expect(violation.finding.contains(mistake.finding))
        #expect(violation.description.contains("rule \(mistake.rule.rawValue)"))
    }
}
