import ClusterModel
import Testing

@testable import PostgresControl

/// Timeline 5 has ended at the position 1000, and the control file still names it.
struct StandbyTimelineTests {
    private struct Server {
        private var timeline = StandbyTimeline(postmasterStartTime: "")
        private var now = Instant.distantPast
        private(set) var questions = 0
        var patience: Duration? { timeline.patience }

        /// - Parameters:
        ///   - receiver: the timeline that it streams; nil if it has no receiver.
        ///   - answer: the timeline of its replay; nil if it refuses the question.
        mutating func sample(
            replayed: UInt64, receiver: UInt32?, answer: UInt32?, after pause: Duration = .seconds(1)
        ) -> PostgresSample {
            now = now + pause
            var sample = PostgresSample(
                takenAt: now, isInRecovery: true, serverVersion: 150_018, timeline: Timeline(receiver ?? 5))
            sample.replayLSN = LSN(replayed)
            sample.receiveLSN = LSN(9000)
            sample.receiver = receiver.map { .init(status: "streaming", receivedTimeline: Timeline($0)) }
            timeline.note(sample, recorded: Timeline(5))
            if timeline.needsAnswer(for: sample) {
                questions += 1
                let highest = timeline.highest
                let ancestry = TimelineAncestry(
                    timeline: highest, steps: [.init(timeline: Timeline(5), switchpoint: LSN(1000))])
                let answer = answer.map {
                    StandbyTimeline.Answer(
                        replayed: Timeline($0), position: LSN(replayed), ancestry: $0 < highest.number ? ancestry : nil)
                }
                timeline.take(answer, about: highest, after: sample)
            }
            timeline.apply(to: &sample)
            return sample
        }
    }

    @Test func `a standby that streams is asked once for each new timeline`() {
        var server = Server()
        #expect(server.sample(replayed: 900, receiver: 5, answer: 5).timeline == Timeline(5))
        #expect(server.sample(replayed: 900, receiver: nil, answer: 5).timeline == Timeline(5))
        #expect(server.questions == 0)
        for replayed: UInt64 in [1100, 1200, 1300] {
            let sample = server.sample(replayed: replayed, receiver: 6, answer: 6)
            #expect(sample.timeline == Timeline(6) && !sample.hasMissedSwitchpoint)
        }
        #expect(server.questions == 1)
    }

    @Test func `what a standby has received counts while its replay waits at the switchpoint`() {
        var server = Server()
        for receiver: UInt32? in [6, 6, nil] {
            let sample = server.sample(replayed: 1000, receiver: receiver, answer: 5)
            #expect(sample.timeline == Timeline(6) && sample.position == LSN(9000))
        }
        #expect(server.questions == 1)
    }

    @Test(arguments: [6, nil] as [UInt32?])
    func `replay beyond the switchpoint takes the new timeline back`(receiver: UInt32?) {
        var server = Server()
        #expect(server.sample(replayed: 1000, receiver: 6, answer: 5).timeline == Timeline(6))
        for _ in 0..<3 {
            let sample = server.sample(replayed: 2000, receiver: receiver, answer: 5)
            #expect(sample.hasMissedSwitchpoint && sample.timeline == Timeline(5))
            #expect(sample.position == LSN(2000) && sample.replicationState != .streaming)
        }
        #expect(server.questions == 2)
        // Only the server's own word ends that.
        #expect(server.sample(replayed: 2100, receiver: 6, answer: nil).hasMissedSwitchpoint)
        let sample = server.sample(replayed: 2200, receiver: 6, answer: 6, after: StandbyTimeline.retryInterval)
        #expect(sample.timeline == Timeline(6) && !sample.hasMissedSwitchpoint)
    }

    @Test func `a refused question is repeated after a pause, with more time`() {
        var server = Server()
        _ = server.sample(replayed: 900, receiver: 5, answer: 5)
        #expect(server.patience == .milliseconds(500))
        #expect(server.sample(replayed: 2000, receiver: 6, answer: nil).timeline == Timeline(6))
        #expect(server.sample(replayed: 2000, receiver: 6, answer: 5).timeline == Timeline(6))
        #expect(server.questions == 1 && server.patience == .milliseconds(1500))
        let sample = server.sample(replayed: 2000, receiver: 6, answer: 5, after: StandbyTimeline.retryInterval)
        #expect(sample.timeline == Timeline(5))
    }

    @Test func `a standby without a receiver is asked whenever its replay has moved`() {
        var server = Server()
        #expect(server.sample(replayed: 900, receiver: nil, answer: 5).timeline == Timeline(5))
        #expect(server.sample(replayed: 1100, receiver: nil, answer: 6).timeline == Timeline(6))
        #expect(server.sample(replayed: 1100, receiver: nil, answer: 6).timeline == Timeline(6))
        #expect(server.questions == 2)
        #expect(server.sample(replayed: 1200, receiver: nil, answer: nil).timeline == Timeline(6))
    }
}
