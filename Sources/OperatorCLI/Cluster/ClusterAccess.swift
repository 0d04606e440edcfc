import ClusterModel
import ClusterReports
import HighAvailability

/// The cluster that a command works on. Sends requests to the first member that answers and reports those that do not.
/// If none does, the store answers what it can.
struct ClusterAccess: Sendable {
    var configuration: ControlConfiguration
    var api: any ClusterAPI
    var store: StoreAnswers?

    /// How long a member may take to answer.
    static let patience = Duration.seconds(5)

    private static let lacksStore = "the member cannot read the store (HTTP status 502)"

    /// Runs the body with access to the cluster that the options name, or to another cluster in the same store.
    static func with<Result>(
        _ options: some ClusterSelection, cluster: String? = nil, _ body: (ClusterAccess) async throws -> Result
    ) async throws -> Result {
        try await with(options.resolve(cluster: cluster), body)
    }

    static func with<Result>(_ configuration: ControlConfiguration, _ body: (ClusterAccess) async throws -> Result)
        async throws -> Result
    {
        let environment = CommandEnvironment.current
        environment.subject.select(configuration.selection)
        let api = try await environment.aside { try environment.makeAPI(configuration) }
        let access = ClusterAccess(
            configuration: configuration, api: api, store: configuration.store.map(StoreAnswers.init))
        do {
            let result = try await body(access)
            await access.close()
            return result
        } catch {
            await access.close()
            throw error
        }
    }

    /// Like `with(_:cluster:_:)`, for a command whose arguments are members. As with patronictl, the name of a cluster
    /// may come first.
    static func with<Result>(
        _ options: some ClusterSelection, words: [String], _ body: (ClusterAccess) async throws -> Result
    ) async throws -> Result {
        let isCluster = if let first = words.first { try await names(options, cluster: first) } else { false }
        return try await with(options, cluster: isCluster ? words.first : nil, body)
    }

    /// Whether the word is another cluster than the options', not a member.
    private static func names(_ options: some ClusterSelection, cluster word: String) async throws -> Bool {
        if options.clusterName != nil { return false }
        let isListed = options.usesNames && NamedClusters().has(word)
        guard let usual = try? options.resolve() else {
            return (try? options.resolve(cluster: word)) != nil || isListed
        }
        // A member of the usual cluster may have the name of another cluster.
        func report(_ cluster: String?) async throws -> ClusterReport {
            try await CommandSubject.separately { try await with(options, cluster: cluster) { try await $0.report() } }
        }
        if isListed, word == usual.scope { return true }
        if isListed {
            guard let known = try? await report(nil) else {
                throw CommandFailure(
                    "'\(word)' is a cluster, but may also be a member of the usual cluster, which does not respond: "
                        + "specify the cluster with --cluster", status: 2)
            }
            return known.member(word) == nil
        }
        guard word != usual.scope, try options.resolve(cluster: word).scope == word else { return false }
        if usual.scope == nil { return true }
        if try await report(nil).member(word) != nil { return false }
        return (try? await report(word)) != nil
    }

    private func close() async {
        await api.close()
        await store?.close()
    }

    /// Asks all known addresses at once; the first successful `GET /cluster` wins.
    /// - Parameter mayBeOutdated: whether a member that cannot reach the store may answer with what it last knew.
    func report(mayBeOutdated: Bool = false) async throws -> ClusterReport {
        let heard = await askMembers(mayBeOutdated ? "/cluster?outdated=true" : "/cluster")
        let report: ClusterReport
        do {
            report = try await stored(insteadOf: heard)
        } catch  where !mayBeOutdated {
            throw await lackOfStore() ?? error
        }
        return try checked(report)
    }

    /// Nil unless a member says that it cannot use the store. While it waits for the store, it seems not to respond.
    private func lackOfStore() async -> CommandFailure? {
        guard case .success(let known) = await askMembers("/cluster?outdated=true"),
            known.isOutdated || known.isFailsafeActive
        else { return nil }
        let fact = "this command needs the store, and the member cannot read the store"
        if let refusal = known.refusalAtSource { return CommandFailure("\(fact): \(refusal.text.printable)") }
        return CommandFailure(
            "\(fact) (\(known.source ?? "")).\nRepair the store, or the network to it. "
                + (known.isFailsafeActive ? "Failsafe mode keeps the primary up meanwhile" : ClusterReport.withoutStore)
        )
    }

    private func askMembers(_ path: String) async -> Result<ClusterReport, CommandFailure> {
        typealias Heard = Result<ClusterReport, CommandFailure>
        return await withTaskGroup(of: Heard.self) { group -> Heard in
            for base in configuration.bases {
                group.addTask {
                    switch await api.get(path, from: base, within: Self.patience) {
                    case .unreachable(let why):
                        return .failure(CommandFailure("\(base): \(why)"))
                    case .answer(let answer) where answer.status == 502:
                        return .failure(CommandFailure("\(base): \(Self.lacksStore)"))
                    case .answer(let answer):
                        guard var report = answer.document.flatMap(ClusterReport.init) else {
                            return .failure(CommandFailure("\(base): \(answer.message)"))
                        }
                        report.source = base
                        // A member that has never read the store knows only itself.
                        if report.isOutdated, report.members.count == 1 { report.members[0].base = base }
                        return .success(report)
                    }
                }
            }
            var complaints: [String] = []
            var outdated: ClusterReport?
            for await heard in group {
                switch heard {
                case .failure(let complaint): complaints.append(complaint.description)
                case .success(let report) where report.isOutdated: outdated = outdated ?? report
                case .success:
                    group.cancelAll()
                    return heard
                }
            }
            if let outdated { return .success(outdated) }
            if path == "/cluster", complaints.contains(where: { $0.hasSuffix(Self.lacksStore) }) {
                return .failure(CommandFailure(complaints.sorted().joined(separator: "; ") + "; see `matriarch list`"))
            }
            return .failure(
                CommandFailure(
                    "no member's REST API responded (\(complaints.sorted().joined(separator: "; "))); "
                        + "give the address of another member with --url http://host:port"))
        }
    }

    private func checked(_ report: ClusterReport) throws -> ClusterReport {
        if let wanted = configuration.scope, let scope = report.scope, wanted != scope {
            throw CommandFailure(
                "the member that answered belongs to cluster '\(scope)', but the configuration is for '\(wanted)'"
            )
        }
        if let name = configuration.expectedScope, let scope = report.scope, scope != name {
            throw CommandFailure("this is the cluster '\(scope)', not '\(name)'")
        }
        CommandEnvironment.current.subject.learn(scope: report.scope)
        var report = report
        report.givenName = configuration.selection.name
        return report
    }

    private func stored(insteadOf heard: Result<ClusterReport, CommandFailure>) async throws -> ClusterReport {
        guard case .failure(let failure) = heard, let store else { return try heard.get() }
        do {
            return try await store.report()
        } catch let why {
            throw CommandFailure(
                configuration.bases.isEmpty
                    ? "the store: \(why)" : "\(failure); the store cannot be used either: \(why)")
        }
    }

    /// The report with each member's own status.
    ///
    /// - Parameter withDetails: for a command that warns before a promotion.
    func fullReport(within: Duration = .seconds(2), withDetails: Bool = false) async throws -> ClusterReport {
        try await api.withStatuses(report(), within: within, path: withDetails ? "/patroni?details=true" : "/patroni")
    }

    /// What one member says about itself; nil if it does not respond.
    func status(at base: String) async -> MemberReport? {
        await api.get("/patroni", from: base, within: Self.patience).answer?.json?.object.map { MemberReport($0) }
    }

    /// All that the findings need. While the store is unreachable, it has what the members know.
    func detailedReport() async throws -> ClusterReport {
        let known = try await report(mayBeOutdated: true)
        let needsNone = known.isOutdated || known.isFailsafeActive || known.view != nil
        async let dynamic = needsNone ? known.configuration : readConfiguration(from: known.source)
        var report = await api.withStatuses(known, isDetailed: true)
        report.configuration = await dynamic
        let others = report.members.filter { $0.status?.knowsLeader == true && $0.status?.details?.storeSilence == nil }
        guard report.isOutdated, !others.isEmpty else { return report }
        // Perhaps only the member that was asked is cut off.
        let answers = await api.get("/cluster", fromEach: others.map(\.base), within: .seconds(1))
        guard let fresh = answers.compactMap({ $0?.answer?.json.flatMap(ClusterReport.init) }).first else {
            return report
        }
        return await api.withStatuses(fresh, isDetailed: true)
    }

    func readConfiguration(from base: String?) async -> JSONObject? {
        var found: JSONValue?
        if let base { found = await api.get("/config", from: base, within: .seconds(2)).answer?.document }
        guard base == nil || found.map(Mask.isIn) == true else { return found?.object }
        return (await store?.answer("GET", "/config", nil).answer?.document ?? found)?.object
    }

    /// Asks the addresses one after another until one answers, and then the store.
    ///
    /// A member that has no connection to the store cannot read or change the keys `config` and `history`, so it is skipped
    /// for those. Repeating such a request does no harm. So is a member that does not take this host for one of the cluster's.
    func first(
        _ method: String, of members: [ClusterReport.Member], path: String, body: JSONValue? = nil,
        within: Duration = patience
    ) async throws -> APIAnswer {
        var complaints: [String] = []
        var refusal: APIAnswer?
        var asked = members.map { (name: $0.name, base: $0.base) }[...]
        while let member = asked.popFirst() {
            guard let base = member.base else {
                complaints.append("\(member.name): has not published an API address")
                continue
            }
            switch await api.call(method, base: base, path: path, body: body, within: within) {
            case .answer(let answer) where answer.isRefusedByDefault:
                // Behind NAT, this host's own agent knows it only at the address in the configuration file.
                if refusal == nil, ["/config", "/switchover", "/failover"].contains(path) {
                    let others = configuration.bases.filter { base in !members.contains { $0.base == base } }
                    asked += others.map { (name: $0, base: $0) }
                }
                refusal = answer
            case .answer(let answer) where method == "GET" && answer.document.map(Mask.isIn) == true:
                (refusal, asked) = (answer, [])
            case .answer(let answer)
            where ["/config", "/history"].contains(path) && [502, 503].contains(answer.status):
                refusal = refusal ?? answer
            case .answer(let answer): return answer
            case .unreachable(let why): complaints.append("\(member.name) (\(base)): \(why)")
            }
        }
        if let store {
            switch await store.answer(method, path, body, causes: complaints, isRefused: refusal?.status == 403) {
            case .answer(let answer): return answer
            case .unreachable(let why): complaints.append("the store: \(why)")
            }
        }
        if let refusal { return refusal }
        if ["/config", "/history"].contains(path), let failure = await lackOfStore() { throw failure }
        throw CommandFailure(
            complaints.isEmpty
                ? "the cluster has no members" : "no member responded: \(complaints.joined(separator: "; "))")
    }

    func dynamicConfiguration(_ report: ClusterReport) async throws -> JSONObject {
        let answer = try await first("GET", of: report.leaderFirst, path: "/config")
        if let object = answer.document?.object { return object }
        let reason =
            answer.status == 502
            ? "the store has no key `config`, or does not respond; see `matriarch list`" : answer.message
        throw CommandFailure("cannot read the configuration: \(reason)")
    }

    /// Withdraws what is at a path, and returns the member's message. Throws if it is refused.
    @discardableResult
    func delete(_ path: String, in report: ClusterReport) async throws -> String {
        let answer = try await first("DELETE", of: report.leaderFirst, path: path)
        guard answer.status == 200 else { throw CommandFailure(answer.message) }
        return answer.message
    }

    /// Merges a change into the dynamic configuration. Throws if it is refused.
    @discardableResult
    func changeConfiguration(_ report: ClusterReport, _ change: JSONValue) async throws -> APIAnswer {
        let answer = try await first("PATCH", of: report.leaderFirst, path: "/config", body: change)
        guard answer.status == 200 else { throw CommandFailure(answer.refusal) }
        return answer
    }
}

extension ClusterReport {
    /// The members, leader first, because the leader can answer most requests.
    var leaderFirst: [Member] { members.filter(\.isLeader) + members.filter { !$0.isLeader } }
}
