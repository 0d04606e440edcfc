import ClusterModel
import Dispatch
import SystemServices
import Testing

@Suite(.timeLimit(.minutes(5))) struct WaitingTests {
    private struct Failure: Error, Equatable {}

    @Test func theFirstValueReachesAllWhoWait() async {
        let shot = OneShot<Int?>()
        async let first = shot.value
        async let second = shot.value(until: .distantFuture, otherwise: 2)
        #expect(!shot.isFinished)
        #expect(shot.finish(nil))
        #expect(!shot.finish(1))
        #expect(await [first, second, shot.value] == [nil, nil, nil])
    }

    @Test func anEarlierDeadlineWakesTheThreadThatWaitsForALaterOne() async {
        let (late, early) = (OneShot<String>(), OneShot<String>())
        async let lateValue = late.value(until: SystemClock.now() + .seconds(3600), otherwise: "expired")
        for _ in 0..<3 {
            #expect(await OneShot<Bool>().value(until: SystemClock.now() + .milliseconds(5), otherwise: true))
        }
        #expect(await early.value(until: SystemClock.now(), otherwise: "expired") == "expired")
        #expect(!early.finish("too late"))
        late.finish("in time")
        #expect(await lateValue == "in time")
    }

    @Test func blockingCodeReturnsThrowsOrIsLeftBehind() async throws {
        #expect(await blocking { 1 } == 1)
        #expect(await blocking(within: .seconds(60)) { 2 } == 2)
        await #expect(throws: Failure()) { try await blocking(within: .seconds(60)) { () -> Int in throw Failure() } }
        let gate = DispatchSemaphore(value: 0)
        defer { gate.signal() }
        #expect(await blocking(within: .milliseconds(5)) { gate.wait(timeout: .now() + 60) == .success } == nil)
    }

    @Test func aDeadlineAbandonsTheOperation() async {
        let (gate, wasCancelled) = (OneShot<Bool>(), OneShot<Bool>())
        let result = await withDeadline(.milliseconds(5)) {
            _ = await gate.value
            return wasCancelled.finish(Task.isCancelled)
        }
        #expect(result == nil)
        let caller = Task { await withDeadline(.seconds(3600)) { await gate.value } }
        caller.cancel()
        #expect(await caller.value == nil)
        gate.finish(true)
        #expect(await wasCancelled.value == false)
    }

    @Test func aTimeLimitCancelsTheOperation() async {
        #expect(await cancelling(after: .seconds(3600)) { 1 } == 1)
        let ended = OneShot<Bool>()
        let result = await cancelling(after: .milliseconds(5)) {
            try? await Task.sleep(for: .seconds(3600))
            return ended.finish(true)
        }
        #expect(result == nil && ended.isFinished)
    }

    @Test func aWorkerRunsJobsInOrderAndOnlyItsLastTimer() async throws {
        let thread = try WorkerThread("test")
        let (first, second, timer) = (OneShot<Int>(), OneShot<Int>(), OneShot<String>())
        for number in 1...2 { thread.add { _ = first.finish(number) || second.finish(number) } }
        #expect(await [first.value, second.value] == [1, 2])
        thread.add {
            thread.setTimer(SystemClock.now()) { timer.finish("replaced") }
            thread.setTimer(SystemClock.now() + .milliseconds(5)) { timer.finish("last") }
        }
        #expect(await timer.value == "last")
        withExtendedLifetime(thread) {}
    }

    @Test func aTaskSleepsUntilItsInstantOrItsCancellation() async throws {
        let thread = try WorkerThread("test")
        let long = Task(executorPreference: ThreadTaskExecutor(thread)) { await thread.sleep(until: .distantFuture) }
        let instant = SystemClock.now() + .milliseconds(5)
        #expect(await thread.sleep(until: instant))
        #expect(SystemClock.now() >= instant)
        long.cancel()
        #expect(await long.value == false)
    }
}
