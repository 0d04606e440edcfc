public import ClusterModel

/// The members' REST API as commands see it. `PeerClient` implements it; tests have their own.
public protocol ClusterAPI: Sendable {
    /// Makes one request. `base` is a member's address without path: `http://10.0.0.1:8008`.
    func call(_ method: String, base: String, path: String, body: JSONValue?, within: Duration) async -> APIOutcome
    /// Frees connections.
    func close() async
}

/// A member's answer, or the reason why there is none.
public enum APIOutcome: Hashable, Sendable {
    case answer(APIAnswer)
    /// The reason, without the address: `connection refused`.
    case unreachable(String)

    package var answer: APIAnswer? {
        if case .answer(let answer) = self { return answer }
        return nil
    }
}

/// A member's answer.
public struct APIAnswer: Hashable, Sendable {
    public var status: Int
    public var body: String

    public init(status: Int, body: String) {
        self.status = status
        self.body = body
    }

    /// The body as JSON; nil if it is not JSON.
    public var json: JSONValue? { try? JSONValue.parse(body) }

    /// The text to show to the user: the body, or the HTTP status if it has no text.
    package var message: String {
        let text = body.split(separator: "\n", omittingEmptySubsequences: true).joined(separator: " ")
        if text.isEmpty || text.hasPrefix("<") { return "HTTP status \(status)" }
        return text
    }

    /// The message with its status, for a request that has failed.
    package var refusal: String { "\(message) (HTTP status \(status))" }
}

extension ClusterAPI {
    /// The report with each member's own status. All members are asked at once; one that does not answer has no status.
    package func withStatuses(
        _ known: ClusterReport, within: Duration = .seconds(2), path: String = "/patroni"
    ) async -> ClusterReport {
        var report = known
        let answers = await each(report.members.map(\.base)) { base in
            await call("GET", base: base, path: path, body: nil, within: within).answer?.json?.object
        }
        for index in report.members.indices { report.members[index].status = answers[index] ?? nil }
        return report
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
