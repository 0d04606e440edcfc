package import ClusterModel

/// The server from which a standby streams according to the `postgresql.conf` that an agent has written.
package struct WrittenUpstream: Hashable, Sendable {
    package let address: HostAddress
    package let slot: String?
    /// Nil for the member's own name.
    package let login: String?

    /// Nil unless this member's standby has an upstream. A new copy may still have the files of its source. Blocks.
    package init?(_ layout: PostgresLayout) {
        guard StandbyStamp(layout).isOwn, Files.exists(layout.dataDirectory + "/standby.signal"),
            let text = try? Files.readText(layout.mainConfigFile)
        else { return nil }
        let settings = text.split(whereSeparator: \.isNewline).compactMap(SiteConfiguration.setting)
        guard let conninfo = settings.last(where: { $0.name == "primary_conninfo" })?.value,
            let upstream = ConnectionTarget.upstream(in: conninfo),
            var address = HostAddress(upstream.host.contains(":") ? "[\(upstream.host)]" : upstream.host)
        else { return nil }
        address.port = upstream.port
        self.address = address
        slot = settings.last { $0.name == "primary_slot_name" }.flatMap { $0.value.isEmpty ? nil : $0.value }
        let name = ConnectionTarget.values(in: conninfo)["application_name"]
        login = name == layout.memberName ? nil : name
    }
}
