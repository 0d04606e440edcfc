package import ClusterModel

/// The size limit of the dynamic configuration. Every member reads all of it whenever it changes.
package enum ConfigurationSize {
    static let bytes = 256 << 10
    /// Of the configuration and of all that is in it.
    static let members = 4000

    package static func admits(_ configuration: JSONObject) -> Bool {
        configuration.memberCount(upTo: members + 1) <= members
            && JSONValue.object(configuration).serialized().utf8.count <= bytes
    }

    /// The limits in words.
    package static let limit = "\(members) settings and \(bytes >> 10) KB"

    package static let refusal = "The configuration would be too large: the limit is \(limit). Nothing was changed"
}
