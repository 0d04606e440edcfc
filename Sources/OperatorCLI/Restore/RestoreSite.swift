import AgentConfiguration
import ArgumentParser
import ClusterModel
import ClusterReports
import Glibc
import HighAvailability
import PluginInterfaces
import PostgresControl
import SystemServices

/// This host's member and its cluster, as the commands below `matriarch restore` use them.
struct RestoreSite: Sendable {
    /// The agent's configuration file.
    let file: String
    let settings: Settings
    let place: RestorePlace
    let access: ClusterAccess

    /// Runs the body with access to the cluster.
    ///
    /// - Parameter writes: whether the command changes files on this host, which only PostgreSQL's user may do.
    static func with(
        _ file: String, writes: Bool = true, reason: String? = nil, _ body: (RestoreSite) async throws -> Void
    ) async throws {
        let settings = try CommandEnvironment.current.readSettings(file)
        if writes { try requireOwner(of: settings, file) }
        let place = RestorePlace(dataDirectory: settings.postgresql.dataDirectory)
        try await ClusterAccess.with(
            try ConnectionOptions.parse(["-c", file] + (reason.map { ["--reason=\($0)"] } ?? []))
        ) { access in
            try await body(RestoreSite(file: file, settings: settings, place: place, access: access))
        }
    }

    private static func requireOwner(of settings: Settings, _ file: String) throws {
        let data = settings.postgresql.dataDirectory
        // The data directory is missing for a moment during a cut-over.
        guard let owner = (Files.facts(data) ?? Files.facts(settings.stateDirectory))?.owner else {
            throw CommandFailure(
                "cannot access \(data): run this command on the host of \(settings.name), as PostgreSQL's user")
        }
        if owner == geteuid() { return }
        let user = getpwuid(owner).map { String(cString: $0.pointee.pw_name) } ?? "#\(owner)"
        var words = ["sudo", "-u", user] + CommandLine.arguments
        // sudo does not pass on the environment variable that has specified the file.
        if !words.contains(where: { $0.hasSuffix(file) }) { words += ["-c", file] }
        throw CommandFailure("run this command as \(user), who owns \(data):\n  \(shellLine(words))")
    }

    /// A command for this member that the operator can paste.
    func command(_ words: String...) -> String { Self.shellLine(["matriarch"] + words + ["-c", file]) }

    private static func shellLine(_ words: [String]) -> String {
        words.map { word in
            let isPlain = word.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "/._-=:".contains($0)) }
            return isPlain && !word.isEmpty ? word : "'" + word.replacing("'", with: #"'\''"#) + "'"
        }.joined(separator: " ")
    }

    /// The cluster, with the detailed status of each member that responds.
    func report() async throws -> ClusterReport {
        await access.api.withStatuses(try await access.report(), within: ClusterAccess.patience, isDetailed: true)
    }

    /// The cluster's newest restore. This host's agent is asked first, because it carries out the cut-over.
    func status(_ report: ClusterReport) async throws -> RestoreStatus {
        let members = report.leaderFirst
        return try await access.restoreStatus(
            of: members.filter { $0.name == settings.name } + members.filter { $0.name != settings.name })
    }

    func trial() throws -> TrialServer { TrialServer(try RecoveryHost(file), place: place) }

    /// Removes what a restore has prepared on this host. The store must not have an open record of it.
    func discard() async throws {
        try await trial().discard()
        try await files(RestoreJournal.remove)
    }

    /// Works with the files of the restore, outside the cooperative pool.
    @discardableResult
    func files<Value: Sendable>(_ work: @escaping @Sendable (RestorePlace) throws -> Value) async throws -> Value {
        try await blocking { [place] in try work(place) }
    }
}

extension WallTime {
    /// How the commands below `matriarch restore` show a time.
    var utcText: String { iso8601(fractionDigits: 0, separator: " ", zone: " UTC") }
}
