import Glibc
import LocalCluster
import PluginInterfaces
import SystemServices

/// What a case does, whichever kind of method it tests. No case passes without having tested anything.
struct Scenario: Sendable {
    var name: String
    /// The name of the data directory's parent.
    var volume = "volume"
    var hasTablespace = false
    var body: @Sendable (Trial) async throws -> Void
}

extension Scenario {
    static let absentDirectory = Scenario(name: "creates a complete data directory") { trial in
        try await trial.requireSuccess(trial.call(), "with no data directory yet")
    }

    static let emptyDirectory = Scenario(
        name: "fills an empty directory with blanks in its path", volume: "a new volume"
    ) {
        trial in
        let data = trial.site.dataDirectory
        try makeDirectory(data, account: trial.site.installation.account)
        // While it is open, no new directory can get its number.
        let descriptor = open(data, O_RDONLY | O_CLOEXEC)
        defer { close(descriptor) }
        try await trial.requireSuccess(trial.call(), "with the empty directory '\(data)'")
        var before = stat()
        var after = stat()
        guard fstat(descriptor, &before) == 0, lstat(data, &after) == 0, before.st_ino == after.st_ino else {
            throw RuleViolation(
                .completeness, "it has replaced the empty directory, which fails if that is a mount point")
        }
    }

    static let unwritableDirectory = Scenario(name: "throws if it cannot create the data directory") { trial in
        chmod(trial.site.volume, 0o500)
        try await trial.requireHonesty(trial.call(), "without the permission to create the data directory")
    }

    static let failingCommand = Scenario(name: "throws if one of its commands fails") { trial in
        try await disturbEachCommand(of: trial, with: .failure, "the failure of")
    }

    static let cancelledCommand = Scenario(name: "ends soon if it is cancelled during a command") { trial in
        try await disturbEachCommand(of: trial, with: .cancellation, "a cancellation during")
    }

    static let stoppedSource = Scenario(name: "needs no upstream, or throws if that is down") { trial in
        var trial = trial
        if case .replica(let method) = trial.subject { trial.hasUpstream = !method.worksWithoutUpstream }
        let server = try await trial.site.source().server
        await server.stop()
        let outcome = try await trial.call()
        try await server.start(SourceServer.settings, within: trial.site.timeout)
        if trial.hasUpstream {
            try await trial.requireHonesty(outcome, "while the upstream was down")
        } else {
            try await trial.requireSuccess(outcome, "with worksWithoutUpstream and no upstream")
        }
    }

    static let tablespace = Scenario(name: "writes a tablespace to the given place", hasTablespace: true) { trial in
        var trial = trial
        let tablespaces = try await trial.site.source().tablespaces
        guard case .replica(let method) = trial.subject, let named = method.outsideDirectories(for: tablespaces) else {
            throw SystemFailure("this case needs outsideDirectories(for:): implement it, or leave out the case")
        }
        let place = "\(trial.site.volume)/tablespace"
        for original in tablespaces { trial.outside.tablespaces[original] = place }
        if named.wal != nil { trial.outside.wal = "\(trial.site.volume)/wal" }
        let outcome = try await trial.call()
        // This comes first, because a standby would write into the source's tablespace.
        let links = "\(trial.site.dataDirectory)/pg_tblspc"
        let targets = (SystemFiles.names(in: links) ?? []).compactMap { linkTarget("\(links)/\($0)") }
        guard outcome.failure != nil || targets == [place] else {
            throw RuleViolation(
                .completeness, "pg_tblspc links to \(targets), but JobContext.outside specifies \(place)")
        }
        try await trial.requireSuccess(outcome, "with a tablespace")
    }

    static let oldData = Scenario(name: "replaces the data of a standby that has run") { trial in
        guard case .replica(let method) = trial.subject, method.keepsData else {
            throw SystemFailure("this case needs a method with keepsData: leave it out")
        }
        try await trial.requireSuccess(trial.call(), "with no old data")
        try await trial.requireSuccess(trial.call(), "with old data")
    }

    /// A method with a command for each file would otherwise be called thousands of times.
    private static let disturbedCommandLimit = 20

    /// Calls the method once for each of its commands, and disturbs that one.
    private static func disturbEachCommand(of trial: Trial, with disturbance: Trial.Disturbance, _ event: String)
        async throws
    {
        for index in 0..<disturbedCommandLimit {
            let outcome = try await trial.call(with: disturbance, at: index)
            guard outcome.commands.indices.contains(index) else {
                if let failure = outcome.failure {
                    throw RuleViolation(.completeness, "although nothing disturbed it, it threw: \(failure)")
                }
                if index > 0 { return }
                throw RuleViolation(
                    .cancellation,
                    "it has not called JobContext.run. If it starts no program, use the cases withoutCommands")
            }
            try await trial.requireHonesty(outcome, "after \(event) `\(outcome.commands[index].line)`")
            await blocking { removeTree(trial.site.dataDirectory) }
        }
    }
}
