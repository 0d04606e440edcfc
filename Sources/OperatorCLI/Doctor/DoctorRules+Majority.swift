import PluginInterfaces

extension DoctorRules {
    /// Whether `failsafe_majority` is in force.
    static func majority(_ store: StoreFacts) -> [DoctorFinding] {
        guard store.error == nil, store.leader != nil, store.wantsMajority else { return [] }
        guard let obstacle = store.majorityObstacle else {
            return [DoctorFinding(.lease, .fine, "without the store, the leader goes on as long as a majority agrees")]
        }
        let text =
            "without the store, the leader needs all members although failsafe_majority is on, because \(obstacle)"
        return [DoctorFinding(.lease, .warning, text)]
    }
}
