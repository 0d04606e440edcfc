import AgentRuntime
import ClusterModel
import ClusterReports
import HighAvailability
import PluginInterfaces
import RESTServer

/// Answers the page's questions. It does nothing until it is asked, and any number of viewers share the work.
actor AgentPage {
    private struct Answer {
        var task: Task<JSONObject, Never>
        /// Nil while it is being made.
        var madeAt: Instant?
    }

    private let agent: Agent
    private let mention: ClusterMention
    private var answers: [PageQuestion: Answer] = [:]
    /// Simulations run one after another.
    private var lastSimulation: Task<JSONObject, Never>?

    init(agent: Agent, mention: ClusterMention) {
        self.agent = agent
        // The page is also about other members, whose files may have other names.
        self.mention = ClusterMention(name: mention.name, remoteOptions: mention.remoteOptions)
    }

    func answer(_ question: PageQuestion) async -> JSONObject {
        let now = SystemClock.now()
        answers = answers.filter { question, answer in
            answer.madeAt.map { now - $0 < .seconds(question == .now ? 1 : 2) } ?? true
        }
        if let known = answers[question] { return await known.task.value }
        var before: Task<JSONObject, Never>?
        if case .loss(let name) = question {
            guard agent.status.view?.member(name) != nil else { return ["error": "the cluster has no such member"] }
            before = lastSimulation
        }
        // Each step has a deadline.
        let task = Task { [agent, before, mention] in
            _ = await before?.value
            var document = await Self.make(question, agent)
            for key in ["problems", "notes"] {
                guard let texts = document[key]?.array?.compactMap(\.string) else { continue }
                document[key] = .array(texts.map { .string(mention.added(to: $0)) })
            }
            return document
        }
        if case .loss = question { lastSimulation = task }
        answers[question] = Answer(task: task)
        let document = await task.value
        answers[question]?.madeAt = SystemClock.now()
        return document
    }

    @concurrent private static func make(_ question: PageQuestion, _ agent: Agent) async -> JSONObject {
        let fresh = await agent.freshView(within: .seconds(1))
        guard let view = fresh ?? agent.status.view else { return ["error": "the agent has not read the store yet"] }
        let documents = PageDocuments(
            view: agent.status.shown(view), agent: agent.status, api: RESTClusterAPI(client: agent.peers))
        switch question {
        case .now: return await documents.now(at: SystemClock.wallTime(), hasStore: fresh != nil)
        case .story: return await documents.story()
        case .loss(let name): return await documents.whatIf(losing: name) { try await agent.save(picture: $0) }
        }
    }
}
