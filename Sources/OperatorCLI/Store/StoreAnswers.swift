import AgentConfiguration
import ClusterModel
import ClusterReports
import ClusterStore
import HighAvailability
import PluginInterfaces

/// Answers requests from the store as a member's REST API would, for when no member answers.
///
/// Opens the store when it is first needed.
actor StoreAnswers {
    private var place: StorePlace
    private var opening: Task<OpenedStore, any Error>?
    /// How often a change is repeated if the configuration changed in the meantime.
    private static let attempts = 5
    static let notAdmitted = "The members do not admit this host"

    init(_ place: StorePlace) {
        self.place = place
        self.place.mustExist = true
    }

    func close() async {
        await (try? opening.take()?.value)?.store.close()
    }

    /// The answer, or why the store cannot give one.
    ///
    /// - Parameters:
    ///   - causes: why the members have not answered.
    ///   - isRefused: whether they have answered, but do not admit this host.
    func answer(_ method: String, _ path: String, _ body: JSONValue?, causes: [String] = [], isRefused: Bool = false)
        async -> APIOutcome
    {
        do {
            let store = try await open()
            let view = try await read(store)
            switch (method, path) {
            case ("GET", "/config"):
                guard let configuration = view.configuration else { return .unreachable("it has no configuration") }
                return .answer(APIAnswer(status: 200, body: JSONValue.object(configuration).serialized()))
            case ("GET", "/history"):
                let history = view.history ?? TimelineHistory()
                return .answer(APIAnswer(status: 200, body: history.storedValue().serialized()))
            // The rest of the configuration would be lost.
            case ("PATCH", "/config") where view.configuration == nil: return .unreachable("it has no configuration")
            case ("PATCH", "/config"), ("PUT", "/config"):
                return .answer(try await configure(store, view, body?.object ?? [:], merges: method == "PATCH"))
            case ("POST", "/switchover"), ("POST", "/failover"), ("DELETE", "/switchover"):
                let wanted = method == "DELETE" ? nil : body?.object ?? [:]
                let why = isRefused ? Self.notAdmitted : "No member responds"
                let saved = "\(why): the request is saved in the store, and the members carry it out when they can"
                return .answer(
                    try await request(store, view, wanted, saying: ([saved] + causes).joined(separator: "; ")))
            default: return .unreachable("only a member can do this")
            }
        } catch {
            return .unreachable("\(error)")
        }
    }

    /// The report, with the keys that it was made from.
    func report() async throws -> ClusterReport {
        let store = try await open()
        var report = ClusterReport(try await read(store), scope: store.scope)
        report.storedIdentifier = report.view?.systemIdentifier
        return report
    }

    /// Nil if the store cannot be read.
    func view() async -> ClusterView? { try? await read(open()) }

    private func open() async throws -> OpenedStore {
        let environment = CommandEnvironment.current
        let task = opening ?? Task { [place] in try await environment.aside { try environment.openStore(place) } }
        opening = task
        return try await task.value
    }

    private func read(_ store: OpenedStore) async throws -> ClusterView {
        let snapshot = try await StoreOptions.read(store, within: place.patience)
        guard !snapshot.entries.isEmpty else {
            throw CommandFailure(
                "it has no cluster '\(store.scope)' (no keys at \(store.root)). Check the scope and the namespace. If the store "
                    + "has lost its data, see docs/tasks/store-data.md")
        }
        let view = ClusterCodec.view(of: snapshot)
        if view.migration?.state == .moved {
            throw CommandFailure(
                "the cluster has moved to another store; use a configuration file that specifies the new store")
        }
        return view
    }

    private func configure(
        _ store: OpenedStore, _ first: ClusterView, _ document: JSONObject, merges: Bool
    ) async throws -> APIAnswer {
        var view = first
        for _ in 0..<Self.attempts {
            let stored = view.configuration ?? [:]
            let new = merges ? stored.merging(document) : DefaultMode.keepingMode(of: stored, in: document)
            guard ConfigurationSize.admits(new) else {
                return APIAnswer(status: 400, body: "the configuration has more than \(ConfigurationSize.limit)")
            }
            // As a member would.
            let refusals = ConfigurationChange(from: stored, to: new).refusals
            if !refusals.isEmpty { return APIAnswer(status: 422, body: refusals.joined(separator: "\n")) }
            let change = ClusterChange(
                if: [.configurationVersion(view.configurationVersion)], [.putConfiguration(new)])
            if try await commit(store, change) {
                return APIAnswer(status: 200, body: JSONValue.object(new).serialized())
            }
            view = try await read(store)
        }
        return APIAnswer(status: 409, body: "the configuration keeps changing")
    }

    /// Writes the key `failover`, as patronictl does. The leader, or the candidate, carries it out.
    private func request(_ store: OpenedStore, _ view: ClusterView, _ body: JSONObject?, saying text: String)
        async throws
        -> APIAnswer
    {
        var wanted: FailoverRequest?
        if let body {
            let time = body["scheduled_at"]?.string.flatMap { WallTime.parse($0)?.0 }
            wanted = FailoverRequest(
                leader: body["leader"]?.string, candidate: body["candidate"]?.string, scheduledAt: time)
            wanted?.zone = body["site"]?.string
            wanted?.areOthersDown = body["others_are_down"]?.bool == true
        } else if view.failover?.scheduledAt == nil {
            return APIAnswer(status: 404, body: "no switchover is scheduled")
        }
        guard
            try await commit(
                store, ClusterChange(if: [.failoverVersion(view.failoverVersion)], [.putFailover(wanted)]))
        else { return APIAnswer(status: 409, body: "another request was made in the meantime") }
        return wanted == nil
            ? APIAnswer(status: 200, body: "scheduled switchover deleted")
            : APIAnswer(status: 202, body: text)
    }

    /// False if the store refused because something changed in the meantime.
    private func commit(_ store: OpenedStore, _ change: ClusterChange) async throws -> Bool {
        let cluster = ClusterStore(store: store.store)
        switch await cluster.commit(change, as: "", session: nil, within: .seconds(place.patience)) {
        case .committed: return true
        case .refused: return false
        case .notSent(let why): throw CommandFailure("nothing was changed: \(why)")
        case .unknown(let why): throw CommandFailure("the change may or may not have been made: \(why)")
        }
    }
}
