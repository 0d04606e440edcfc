/// The refusal of a client by an API whose settings protect nothing. Commands recognize it, and take another way.
package enum DefaultAccess {
    private static let start = "Access is denied: by default, only the members' hosts may do this."

    package static func refusal(of client: String?) -> String {
        "\(start) To admit \(client ?? "this client"), set restapi.authentication, or list it in restapi.allowlist "
            + "together with every address from which the members connect"
    }

    package static func isRefusal(status: Int, body: String) -> Bool { status == 403 && body.hasPrefix(start) }
}
