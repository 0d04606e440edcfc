import Testing

@testable import AgentRuntime

struct TransientStateTests {
    @Test(
        arguments: [
            ("overlay / overlay rw\n/dev/a /nowhere/data ext4 rw", true),
            ("/dev/a / ext4 rw\ntmpfs /nowhere/state tmpfs rw", true),
            ("overlay / overlay rw\n/dev/a /nowhere ext4 rw", false),
            ("overlay / overlay rw\n/dev/a /nowhere/data ext4 rw\n/dev/b /nowhere/state xfs rw", false),
            ("/dev/a / ext4 rw\ntmpfs /nowhere/sta tmpfs rw", false),
            ("/dev/a / ext4 rw\ntmpfs /nowhere/state tmpfs rw\n/dev/b /nowhere/state ext4 rw", false),
            // Nothing lasts.
            ("overlay / overlay rw", false), ("", false),
        ])
    func `a state directory that the data outlasts is reported`(mounts: String, isReported: Bool) {
        let warning = StateDirectory(path: "/nowhere/state").transience(beside: "/nowhere/data", mounts: mounts)
        #expect((warning != nil) == isReported)
    }
}
