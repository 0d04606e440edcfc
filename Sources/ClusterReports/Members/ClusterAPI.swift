package import ClusterModel
package import HighAvailability

/// The members' REST API as commands see it. `PeerClient` implements it; tests have their own.
package protocol ClusterAPI: Sendable {
    /// Makes one request. `base` is a member's address without path: `http://10.0.0.1:8008`.
    func call(_ method: String, base: String, path: String, body: JSONValue?, within: Duration) async -> APIOutcome
    /// Frees connections.
    func close() async
}

/// A member's answer, or the reason why there is none.
package enum APIOutcome: Hashable, Sendable {
    case answer(APIAnswer)
    /// The reason, without the address: `connection refused`.
    case unreachable(String)

    package var answer: APIAnswer? {
        if case .answer(let answer) = self { return answer }
        return nil
    }
}

/// A member's answer.
package struct APIAnswer: Hashable, Sendable {
    package var status: Int
    package var body: String

    package init(status: Int, body: String) {
        self.status = status
        self.body = body
    }

    /// The body as JSON; nil if it is not JSON.
    package var json: JSONValue? { try? JSONValue.parse(body) }

    /// The body of an answer with status 200; nil for any other.
    package var document: JSONValue? { status == 200 ? json : nil }

    package var isRefusedByDefault: Bool { DefaultAccess.isRefusal(status: status, body: body) }

    /// The text to show to the user: the body, or the HTTP status if it has no text.
    package var message: String {
        let text = body.split(separator: "\n", omittingEmptySubsequences: true).joined(separator: " ")
        if text.isEmpty || text.hasPrefix("<") { return "HTTP status \(status)" }
        if status == 403, text == "client certificate required" { return text + "; set ctl.certfile and ctl.keyfile" }
        return text
    }

    /// The message with its status, for a request that has failed.
    package var refusal: String { "\(message) (HTTP status \(status))" }
}

extension ClusterAPI {
    /// The report with what each member says about itself. All members are asked at once.
    ///
    /// - Parameter isDetailed: whether to ask for all that the findings need.
    package func withStatuses(
        _ known: ClusterReport, within: Duration = .seconds(2), path: String = "/patroni", isDetailed: Bool = false
    ) async -> ClusterReport {
        let bases = known.members.map(\.base)
        async let activities = isDetailed ? get("/decisions?limit=0", fromEach: bases, within: within) : []
        let statuses = await get(isDetailed ? "/patroni?details=true" : path, fromEach: bases, within: within)
        var report = known
        for (index, outcome) in statuses.enumerated() {
            let name = report.members[index].name
            report.members[index].status = outcome?.answer?.json?.object.map { MemberReport($0, name: name) }
            if case .unreachable(let why)? = outcome {
                report.members[index].failure =
                    why.lowercased().contains("connection refused") ? "connection refused" : why
            } else if let answer = outcome?.answer, report.members[index].status == nil {
                report.members[index].failure = "HTTP status \(answer.status) instead of a member's status"
            }
            if report.isOutdated { report.members[index].believeStatus() }
        }
        for (index, outcome) in await activities.enumerated() {
            report.members[index].activity = MemberActivity(decisions: outcome?.answer?.json)
        }
        return report
    }

    package func get(_ path: String, from base: String, within: Duration) async -> APIOutcome {
        await call("GET", base: base, path: path, body: nil, within: within)
    }

    package func get(_ path: String, fromEach bases: [String?], within: Duration) async -> [APIOutcome?] {
        await each(bases) { await get(path, from: $0, within: within) }
    }

    /// Sends one request to each address, all at once; the answers are in the order of the addresses.
    package func each<Answer: Sendable>(
        _ bases: [String?], _ question: @escaping @Sendable (String) async -> Answer
    ) async -> [Answer?] {
        await withTaskGroup(of: (Int, Answer).self) { group in
            for (index, base) in bases.enumerated() {
                guard let base else { continue }
                group.addTask { (index, await question(base)) }
            }
            var answers = [Answer?](repeating: nil, count: bases.count)
            for await (index, answer) in group { answers[index] = answer }
            return answers
        }
    }
}

extension ClusterReport.Member {
    /// Replaces what an old view of the store says with what the member says now.
    fileprivate mutating func believeStatus() {
        guard let status else { return }
        key.replicationState = status.isStreaming ? .streaming : nil
        key.timeline = status.timeline
        state = key.replicationState?.rawValue ?? status.state.rawValue
        if isLeader, status.role != .primary, status.role != .standbyLeader { role = .replica }
    }
}
