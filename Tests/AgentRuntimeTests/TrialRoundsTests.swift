import ClusterModel
import Testing

@testable import AgentRuntime

struct TrialRoundsTests {
    @Test func `the server is surveyed after a change or a reload, and otherwise in every fifth round`() {
        var rounds = TrialRounds()
        let began = Instant(nanoseconds: 0)
        #expect(rounds.needsSurvey(given: 1, at: began))
        rounds.surveyed = (1, began)
        let due = (1...5).map { rounds.needsSurvey(given: 1, at: began + .seconds(60 * $0)) }
        #expect(due == [false, false, false, false, true])
        #expect(rounds.needsSurvey(given: 2, at: began + .seconds(60)))
        rounds.noteReload()
        #expect(rounds.needsSurvey(given: 1, at: began + .seconds(60)))
    }
}
