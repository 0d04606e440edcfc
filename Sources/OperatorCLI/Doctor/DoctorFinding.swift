import PluginInterfaces

/// One result of `matriarch doctor`.
struct DoctorFinding: Hashable, Sendable {
    /// The area, in the order in which results are shown.
    enum Area: String, CaseIterable, Sendable {
        case cluster, configuration, programs, files, secrets, fencing = "guard", archive, replicas, api, ports, clock,
            store,
            lease, failover, stalls, zones, partner
    }

    var area: Area
    var grade: StoreFinding.Grade
    var text: String
    /// How to fix it; nil if there is nothing to fix.
    var remedy: String?

    init(_ area: Area, _ grade: StoreFinding.Grade, _ text: String, remedy: String? = nil) {
        self.area = area
        self.grade = grade
        self.text = text
        self.remedy = remedy
    }

    init(_ area: Area, _ finding: StoreFinding) {
        self.init(area, finding.grade, finding.text, remedy: finding.remedy)
    }
}

extension StoreFinding.Grade {
    /// The text as printed.
    var word: String {
        switch self {
        case .fine: "ok"
        case .warning: "warning"
        case .error: "error"
        }
    }
}
