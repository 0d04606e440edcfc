/// The REST endpoints that show what an agent has done, and that `restapi.protect_decisions` protects. `/restore` is
/// protected even without that setting.
///
/// `/peer/stream` is not among them: it repeats the document of the health checks, and members must hear each other even
/// while their passwords differ.
package enum DiagnosticEndpoints {
    /// Whether a path, with or without a query, belongs to one of them.
    package static func contain(_ path: String) -> Bool {
        ["decisions", "callbacks", "store", "restore"].contains(
            path.drop { $0 == "/" }.prefix { $0 != "/" && $0 != "?" })
    }
}
