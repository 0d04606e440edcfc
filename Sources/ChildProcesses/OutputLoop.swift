import Glibc
import Synchronization
import SystemServices

/// The thread that reads the output of all child processes.
///
/// Uses one thread and poll(2) instead of Dispatch sources: libdispatch crashed when a source was cancelled while its
/// pipe was being closed, and there are hundreds of pipes here.
final class OutputLoop: Sendable {
    typealias Delivery = @Sendable (ArraySlice<UInt8>) -> Void

    /// The shared loop; nil if no pipe or thread could be created.
    static let shared = OutputLoop()

    /// A pipe that the loop reads.
    struct Ticket: Hashable, Sendable {
        fileprivate let number: UInt64
    }

    private enum Request: Sendable {
        case read(UInt64, Int32, Delivery)
        case settle(UInt64, CheckedContinuation<Int32?, Never>)
    }

    private struct Mailbox {
        var requests: [Request] = []
        var lastNumber: UInt64 = 0
    }

    private struct Entry {
        let number: UInt64
        let descriptor: Int32
        let deliver: Delivery
    }

    private let mailbox = Mutex(Mailbox())
    private let bell = Bell()

    private init?() {
        guard bell.isUsable else { return nil }
        // This thread must not receive signals.
        var all = sigset_t()
        var before = sigset_t()
        sigfillset(&all)
        pthread_sigmask(SIG_BLOCK, &all, &before)
        defer { pthread_sigmask(SIG_SETMASK, &before, nil) }
        do {
            try DedicatedThread.start { self.run() }
        } catch {
            return nil
        }
    }

    /// Starts to read a pipe. Its descriptor must be non-blocking, and the loop now owns it.
    ///
    /// Data is delivered on the loop's thread, one call at a time. The handler must be fast.
    func read(_ descriptor: Int32, deliver: @escaping Delivery) -> Ticket {
        let number = mailbox.withLock { mailbox in
            mailbox.lastNumber += 1
            mailbox.requests.append(.read(mailbox.lastNumber, descriptor, deliver))
            return mailbox.lastNumber
        }
        bell.ring()
        return Ticket(number: number)
    }

    /// Call this after the child's end: delivers the remaining data, and nothing after it returns.
    ///
    /// Closes the pipe, or returns it to the caller if another process still has it open.
    func settle(_ ticket: Ticket) async -> Int32? {
        await withCheckedContinuation { waiter in
            mailbox.withLock { $0.requests.append(.settle(ticket.number, waiter)) }
            bell.ring()
        }
    }

    // MARK: On the loop's thread

    private func run() {
        var entries: [Entry] = []
        var buffer = [UInt8](repeating: 0, count: 65_536)
        while true {
            var watched = [pollfd(fd: bell.descriptor, events: Int16(POLLIN), revents: 0)]
            watched += entries.map { pollfd(fd: $0.descriptor, events: Int16(POLLIN), revents: 0) }
            guard poll(&watched, nfds_t(watched.count), -1) > 0 else { continue }
            // Backwards, so that removing an element does not move the remaining ones.
            for index in entries.indices.reversed() where watched[index + 1].revents != 0 {
                empty(&entries, index, rounds: 1, &buffer)
            }
            if watched[0].revents != 0 {
                bell.silence()
                let requests = mailbox.withLock { mailbox in
                    defer { mailbox.requests = [] }
                    return mailbox.requests
                }
                for request in requests { serve(request, &entries, &buffer) }
            }
        }
    }

    private func serve(_ request: Request, _ entries: inout [Entry], _ buffer: inout [UInt8]) {
        switch request {
        case .read(let number, let descriptor, let deliver):
            entries.append(Entry(number: number, descriptor: descriptor, deliver: deliver))
        case .settle(let number, let waiter):
            // More than a pipe can hold, but limited, because another process may keep writing.
            guard let index = entries.firstIndex(where: { $0.number == number }),
                empty(&entries, index, rounds: 32, &buffer)
            else { return waiter.resume(returning: nil) }
            waiter.resume(returning: entries.remove(at: index).descriptor)
        }
    }

    /// Reads the available data; returns false if the pipe has ended and was removed.
    @discardableResult
    private func empty(_ entries: inout [Entry], _ index: Int, rounds: Int, _ buffer: inout [UInt8]) -> Bool {
        for _ in 0..<rounds {
            let count = Glibc.read(entries[index].descriptor, &buffer, buffer.count)
            if count > 0 {
                entries[index].deliver(buffer[..<count])
            } else if count < 0, errno == EAGAIN || errno == EINTR {
                return true
            } else {
                close(entries.remove(at: index).descriptor)
                return false
            }
        }
        return true
    }
}
