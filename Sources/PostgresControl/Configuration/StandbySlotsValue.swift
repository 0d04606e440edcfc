/// The agent's value for `synchronized_standby_slots`, which PostgreSQL has from version 17 on.
package struct StandbySlotsValue: Hashable, Sendable {
    package static let name = "synchronized_standby_slots"

    package var text: String
    /// Whether it replaces a value in the site's own configuration file, which the agent's file includes.
    package var overridesSite: Bool

    package init(_ text: String, overridesSite: Bool) {
        self.text = text
        self.overridesSite = overridesSite
    }
}
