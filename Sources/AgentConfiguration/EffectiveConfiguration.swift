/// The configuration in effect on this member: the local settings merged with the cluster's dynamic configuration.
package struct EffectiveConfiguration: Sendable, Equatable {
    /// The local settings, unchanged.
    package var local: Settings
    /// The dynamic configuration, as stored.
    package var dynamic: DynamicSettings
    /// The timing in effect, adjusted if necessary.
    package var timing: Timing
    /// `postgresql`, local over dynamic; its `parameters` exclude the controlled ones.
    package var postgresql: PostgresSettings
    /// The parameters that only the dynamic configuration may set, with their values.
    package var controlled: ControlledParameters
    package var standbyCluster: StandbyClusterSettings?
    /// Of the installed PostgreSQL; nil if it is not known.
    package var majorVersion: Int?
}
