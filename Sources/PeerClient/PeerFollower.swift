import AsyncHTTPClient
import ClusterModel
import HighAvailability
import Logging
import NIOCore
import NIOHTTP1
import PluginInterfaces
import Synchronization

/// Keeps one member's stream open.
struct PeerFollower: Sendable {
    /// The member counts as silent after this time without an event; later if it announced longer intervals.
    static let silence: Duration = .milliseconds(2500)
    static let longestSilence: Duration = .seconds(25)
    /// The interval between checks of a member without a stream.
    static let unsupportedPause: Duration = .seconds(30)
    static let maximumLine = 1 << 20

    var name: String
    var apiURL: String
    var open: @Sendable (_ url: String) async throws -> HTTPClientResponse
    var loop: any EventLoop
    var logger: Logger

    /// Why a connection ended.
    private enum End {
        case unsupported
        case ended(String)
    }

    func run(say: @escaping @Sendable (PeerWord) -> Void) async {
        let url: String
        do throws(PeerError) {
            url = try PeerURL(apiURL).with(path: "/peer/stream")
        } catch {
            say(.ended(reason: error.description))
            return
        }
        var backoff = Backoff(first: .milliseconds(200), longest: .seconds(10))
        var lastSaid: PeerWord?
        while !Task.isCancelled {
            let hadWord = Mutex(false)
            let end = await followOnce(url) { word in
                hadWord.withLock { $0 = true }
                say(word)
            }
            if Task.isCancelled { return }
            // The member answered until now, so try again at once.
            var pause = Duration.zero
            if hadWord.withLock({ $0 }) {
                lastSaid = nil
                backoff.reset()
            } else {
                pause = backoff.pause(.random(in: 0 ... .max))
            }
            // Report an unchanged member once, not after each attempt.
            switch end {
            case .unsupported:
                if lastSaid != .unsupported { say(.unsupported) }
                lastSaid = .unsupported
                pause = Self.unsupportedPause
            case .ended(let reason):
                if case .ended? = lastSaid {} else { say(.ended(reason: reason)) }
                lastSaid = .ended(reason: reason)
            }
            if pause > .zero {
                try? await Task.sleep(for: pause, tolerance: .milliseconds(10), clock: .continuous)
            }
        }
    }

    /// Reads one connection until it ends, or until the member is silent for too long.
    private func followOnce(_ url: String, say: @escaping @Sendable (PeerWord) -> Void) async -> End {
        let lastWord = LastWord()
        return await withTaskGroup(of: End.self) { group in
            group.addTask {
                await read(url) { word, beat in
                    if lastWord.isNow(beat) { say(.punctual) }
                    say(word)
                }
            }
            group.addTask {
                await lastWord.silence(on: loop) { say(.late(silence: $0)) }
                return .ended("no heartbeat for \(lastWord.limit.milliseconds) ms")
            }
            let first = await group.next() ?? .ended("cancelled")
            group.cancelAll()
            return first
        }
    }

    private func read(_ url: String, say: @Sendable (_ word: PeerWord, _ beat: JSONObject?) -> Void) async -> End {
        do {
            let response = try await open(url)
            guard response.status == .ok,
                response.headers.first(name: "content-type")?.hasPrefix("application/x-ndjson") == true
            else { return .unsupported }
            var lines = StreamLines(maximum: Self.maximumLine)
            for try await part in response.body {
                for line in try lines.add(part.readableBytesView) {
                    guard let object = (try? JSONValue.parse(line))?.object else {
                        return .ended("received a line that is not a JSON object")
                    }
                    if object["heartbeat"] != nil {
                        say(.heartbeat, object)
                    } else {
                        var status = PeerStatus.read(name: name, document: object, askedAt: SystemClock.now())
                        status.isUnasked = true
                        say(.status(status), nil)
                    }
                }
            }
            return .ended("the member closed the connection")
        } catch {
            return .ended(PeerClient.explained(error, url: url, within: Self.silence).description)
        }
    }
}

/// When the last event arrived, and when the next one is due.
private final class LastWord: Sendable {
    private struct State {
        var at = SystemClock.now()
        var limit = PeerFollower.silence
        /// After this time a heartbeat is late; nil until the member has announced its interval.
        var lateAfter: Duration?
        var isLate = false
        /// When the next look is due, and which one it is: an earlier plan lapses.
        var lookAt = Instant.distantFuture
        var looks = 0
        var lookAgain: (@Sendable () -> Void)?
    }
    private let state = Mutex(State())

    /// Returns whether one was late before.
    ///
    /// - Parameter beat: a heartbeat, which may say when the next one comes, and when that is late.
    func isNow(_ beat: JSONObject?) -> Bool {
        let next = beat?["next_ms"]?.integer.map { Duration.milliseconds($0) }
        let late = beat?["late_ms"]?.integer.map { Duration.milliseconds($0) }
        let (wasLate, lookAgain) = state.withLock { state -> (Bool, (@Sendable () -> Void)?) in
            state.at = SystemClock.now()
            defer { state.isLate = false }
            guard let next else { return (state.isLate, nil) }
            state.limit = min(max(PeerFollower.silence, next / 2 * 5), PeerFollower.longestSilence)
            state.lateAfter = late.map { min(max(.milliseconds(75), $0), state.limit) }
            // The member promises to speak more often than before.
            let isEarlier = state.at + min(state.limit, state.lateAfter ?? state.limit) < state.lookAt
            return (state.isLate, isEarlier ? state.lookAgain : nil)
        }
        lookAgain?()
        return wasLate
    }

    /// Notes that a heartbeat is late. If that is news, returns how long nothing has arrived.
    private func noteLate(at now: Instant) -> Duration? {
        state.withLock { state in
            guard !state.isLate, let lateAfter = state.lateAfter, now >= state.at + lateAfter else { return nil }
            state.isLate = true
            return now - state.at
        }
    }

    /// When to look again, and when the member counts as silent.
    private var due: (next: Instant, silent: Instant) {
        state.withLock { state in
            let silent = state.at + state.limit
            return (state.isLate ? silent : min(silent, state.at + (state.lateAfter ?? state.limit)), silent)
        }
    }

    var limit: Duration { state.withLock { $0.limit } }

    /// Returns when no event arrived in time, or when cancelled.
    ///
    /// Timed by the event loop, which checks all members every few seconds and wakes no other thread.
    func silence(on loop: any EventLoop, late: @escaping @Sendable (Duration) -> Void) async {
        let over = loop.makePromise(of: Void.self)
        let isOver = Mutex(false)
        let finish: @Sendable () -> Void = {
            let isFirst = isOver.withLock { isOver in
                defer { isOver = true }
                return !isOver
            }
            if isFirst { over.succeed() }
        }
        let lookAgain: @Sendable () -> Void = { [weak self, weak loop] in
            guard let loop else { return }
            self?.look(on: loop, late: late, finish: finish, isOver: { isOver.withLock { $0 } })
        }
        state.withLock { $0.lookAgain = lookAgain }
        await withTaskCancellationHandler {
            look(on: loop, late: late, finish: finish, isOver: { isOver.withLock { $0 } })
            try? await over.futureResult.get()
        } onCancel: {
            finish()
        }
    }

    private func look(
        on loop: any EventLoop, late: @escaping @Sendable (Duration) -> Void, finish: @escaping @Sendable () -> Void,
        isOver: @escaping @Sendable () -> Bool
    ) {
        let now = SystemClock.now()
        if let silence = noteLate(at: now) { late(silence) }
        let due = self.due
        if due.silent <= now { return finish() }
        let number = state.withLock { state in
            state.looks += 1
            state.lookAt = due.next
            return state.looks
        }
        loop.scheduleTask(in: .nanoseconds((due.next - now).nanosecondsClamped)) { [self] in
            guard !isOver(), state.withLock({ $0.looks }) == number else { return }
            // A heartbeat has arrived in time.
            if self.due.next > SystemClock.now() { return look(on: loop, late: late, finish: finish, isOver: isOver) }
            // Woken far too late: this process was stopped. Read first what arrived in the meantime.
            let pause: TimeAmount = SystemClock.now() > due.next + .milliseconds(500) ? .milliseconds(500) : .zero
            loop.scheduleTask(in: pause) { [self] in
                if !isOver(), state.withLock({ $0.looks }) == number {
                    look(on: loop, late: late, finish: finish, isOver: isOver)
                }
            }
        }
    }
}

/// Splits a stream of bytes into lines.
struct StreamLines {
    struct TooLong: Error, CustomStringConvertible {
        var description: String { "a line that is too long" }
    }

    var maximum: Int
    private var rest: [UInt8] = []

    init(maximum: Int) {
        self.maximum = maximum
    }

    /// The complete lines, without line breaks and without empty lines.
    mutating func add(_ bytes: some Sequence<UInt8>) throws -> [[UInt8]] {
        var lines: [[UInt8]] = []
        for byte in bytes {
            if byte == UInt8(ascii: "\n") {
                if !rest.isEmpty { lines.append(rest) }
                rest.removeAll(keepingCapacity: true)
            } else {
                guard rest.count < maximum else { throw TooLong() }
                rest.append(byte)
            }
        }
        return lines
    }
}
