/// Whether another member runs under our name: its address in the store is asked once, before anything is done.
package struct NameCheck: Hashable, Sendable {
    private(set) var isRunning = false
    private(set) var isDone = false
    private(set) var isTaken = false

    package init() {}

    mutating func begin() {
        isRunning = true
    }

    mutating func end(isTaken: Bool) {
        isRunning = false
        isDone = true
        self.isTaken = isTaken
    }

    /// The store shows no other address under our name.
    mutating func skip() {
        isDone = true
    }
}
