/// The refusal of a client by an API whose settings protect nothing. Commands recognize it, and take another way.
package enum DefaultAccess {
    private static let start = "Access is denied: by default, only the members' hosts may do this."

    package static func refusal(of client: String?) -> String {
        "\(start) To admit \(client ?? "this client"), set restapi.authentication, or add it to restapi.allowlist and set "
            + "restapi.allowlist_include_members: true"
    }

    package static func isRefusal(status: Int, body: String) -> Bool { status == 403 && body.hasPrefix(start) }
}
