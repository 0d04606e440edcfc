/// A method has broken one of the numbered rules of `BootstrapMethod` or `ReplicaCreationMethod`.
///
/// Any other error of a case means that the case could not be carried out.
public struct RuleViolation: Error, Sendable, CustomStringConvertible {
    /// The rules have the same numbers in both protocols.
    public enum Rule: Int, Sendable {
        case completeness = 1
        case cancellation, failure, passwords

        var summary: String {
            switch self {
            case .completeness: "it returns when the data directory is complete and no process works in it"
            case .cancellation: "it starts processes through JobContext.run, and ends soon when it is cancelled"
            case .failure: "it throws if it cannot complete the data directory"
            case .passwords: "it keeps passwords out of errors, logs and command lines"
            }
        }
    }

    public let rule: Rule
    /// What the case has done and seen.
    public let finding: String

    init(_ rule: Rule, _ finding: String) {
        self.rule = rule
        self.finding = finding
    }

    public var description: String { "the method breaks rule \(rule.rawValue) (\(rule.summary)): \(finding)" }
}
