/// The configuration in effect on this member: the local settings merged with the cluster's dynamic configuration.
public struct EffectiveConfiguration: Sendable, Equatable {
    /// The local settings, unchanged.
    public var local: Settings
    /// The dynamic configuration, as stored.
    public var dynamic: DynamicSettings
    /// The timing in effect, adjusted if necessary.
    public var timing: Timing
    /// `postgresql`, local over dynamic; its `parameters` exclude the controlled ones.
    public var postgresql: PostgresSettings
    /// The parameters that only the dynamic configuration may set, with their values.
    public var controlled: ControlledParameters
    public var standbyCluster: StandbyClusterSettings?
    /// Of the installed PostgreSQL; nil if it is not known.
    public var majorVersion: Int?
}
