/// The release of an etcd server.
struct EtcdRelease: Hashable, Sendable, Comparable, CustomStringConvertible {
    var major: Int
    var minor: Int
    var patch: Int

    init(_ major: Int, _ minor: Int, _ patch: Int) {
        self.major = major
        self.minor = minor
        self.patch = patch
    }

    /// Parses `3.5.13`, `3.6.0-rc.1`; nil for anything else.
    init?(_ text: String) {
        let parts = text.prefix { $0 != "-" && $0 != "+" }.split(separator: ".", omittingEmptySubsequences: false)
        guard parts.count == 3, let major = Int(parts[0]), let minor = Int(parts[1]), let patch = Int(parts[2])
        else { return nil }
        self.init(major, minor, patch)
    }

    var description: String { "\(major).\(minor).\(patch)" }

    static func < (left: EtcdRelease, right: EtcdRelease) -> Bool {
        (left.major, left.minor, left.patch) < (right.major, right.minor, right.patch)
    }

    /// The first release whose JSON gateway works as needed here.
    static let oldest = EtcdRelease(3, 4, 0)

    /// Whether a leader that was deposed while it hung no longer revokes leases (etcd issue 15247): fixed in
    /// 3.4.31, 3.5.13 and 3.6.0.
    var leavesForeignLeases: Bool {
        switch (major, minor) {
        case (3, 4): patch >= 31
        case (3, 5): patch >= 13
        default: self >= EtcdRelease(3, 6, 0)
        }
    }

    /// Whether a linearizable read returns the newest data while etcd's members stay the same: fixed in 3.4.42, 3.5.28 and
    /// 3.6.9. A leader that has removed itself can still return old data before 3.5.36, which is too rare for a warning.
    var readsNewestData: Bool {
        switch (major, minor) {
        case (3, 4): patch >= 42
        case (3, 5): patch >= 28
        case (3, 6): patch >= 9
        default: self >= EtcdRelease(3, 7, 0)
        }
    }

    /// A warning for the operator; nil if there is none.
    var warning: String? {
        if self < Self.oldest { return "etcd \(self) is too old; 3.4 is the oldest supported release" }
        var faults: [String] = []
        if !leavesForeignLeases {
            faults.append("revoke a lease too early if its leader hangs and is replaced (etcd issue 15247)")
        }
        if !readsNewestData { faults.append("answer with old data although the newest was asked for") }
        if faults.isEmpty { return nil }
        return "etcd \(self) can \(faults.joined(separator: ", and ")); upgrade to 3.4.42, 3.5.28, 3.6.9 or later"
    }
}
