/// The parameters with which a server would start now, wherever they are set.
struct ConfiguredValues {
    private let layout: PostgresLayout
    private let altered: [String: String]
    private let site: [String: String]

    /// Reads the files. Blocks.
    init(_ layout: PostgresLayout) {
        self.layout = layout
        altered = SiteConfiguration.altered(dataDirectory: layout.dataDirectory)
        site = SiteConfiguration(layout).values
    }

    /// Nil if the parameter has its default value. The name is in lower case.
    subscript(name: String) -> String? { altered[name] ?? layout.parameter(name) ?? site[name] }

    /// The elements of a list.
    func list(_ name: String) -> [String]? {
        self[name]?.split(separator: ",").map { String($0.trimmed.filter { $0 != "\"" }) }
    }
}

extension PostgresLayout {
    /// The value of `restore_command` in the server's own files, such as `postgresql.auto.conf`. Blocks.
    package func restoreCommandInFiles() -> String? { ConfiguredValues(self)["restore_command"] }
}
