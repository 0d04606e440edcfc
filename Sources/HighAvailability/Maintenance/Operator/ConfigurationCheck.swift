public import ClusterModel

/// Judges a new dynamic configuration before it is stored: the reasons why it is refused, each with the setting's name.
///
/// The caller of the machine supplies it, because types and limits depend on modules that the machine does not know, and
/// PostgreSQL's parameters on the installed version. It must be pure and quick, as the machine is.
public struct ConfigurationCheck: Sendable {
    private let refusals: @Sendable (_ old: JSONObject, _ new: JSONObject) -> [String]

    public init(_ refusals: @escaping @Sendable (_ old: JSONObject, _ new: JSONObject) -> [String]) {
        self.refusals = refusals
    }

    /// Stores everything, as in the simulator.
    public static let none = ConfigurationCheck { _, _ in [] }

    /// The answer to an operator whose change is refused; nil if it may be stored.
    func refusal(from old: JSONObject?, to new: JSONObject) -> OperatorAnswer? {
        let refusals = refusals(old ?? [:], new)
        if refusals.isEmpty { return nil }
        return OperatorAnswer(
            .notProcessable, "The configuration was not changed:\n" + refusals.joined(separator: "\n"))
    }
}
