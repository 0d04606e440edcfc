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
        let warning = StateDirectory(path: "/nowhere/state").transience(
            beside: "/nowhere/data", mounts: mounts, isInContainer: false)
        #expect((warning != nil) == isReported)
    }

    @Test(arguments: [("/nowhere", false), ("/nowhere/data", true)])
    func `a container's data that is in no volume is reported`(volume: String, isReported: Bool) {
        let warning = StateDirectory(path: "/nowhere/pgdata.matriarch").transience(
            beside: "/nowhere/pgdata", mounts: "overlay / overlay rw\n/dev/a \(volume) ext4 rw", isInContainer: true)
        #expect((warning?.hasSuffix("mount a volume at /nowhere") == true) == isReported)
    }
}
