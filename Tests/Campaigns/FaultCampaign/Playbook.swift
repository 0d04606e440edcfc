/// What the Ansible playbook sets in a new cluster. `PlaybookTests` compares it with `examples/ansible`.
enum Playbook {
    static let synchronousMode = "quorum"
    static let hasFailsafe = true
    /// In seconds. The playbook sets these two only in a synchronous mode.
    static let takeoverAfter = 2
    static let primaryStartTimeout = 15
    /// For PostgreSQL 14 and later.
    static let parameters = ["recovery_init_sync_method": "syncfs"]
}
