/// A server that called itself the primary lacked a write that had been acknowledged before the read began.
package struct StaleRead: Sendable {
    package var member: String
    package var began: Double
    package var missed: Acknowledgement

    /// For how long a member has served such reads: from the first write on a timeline that it missed, to its last such read.
    package static func longestWindow(_ reads: [StaleRead], _ writes: [Acknowledgement]) -> Double {
        let firsts = Dictionary(writes.map { ($0.timeline, $0.acknowledged) }, uniquingKeysWith: min)
        return reads.map { $0.began - (firsts[$0.missed.timeline] ?? $0.missed.acknowledged) }.max() ?? 0
    }
}
