/// The title of a server process: `postgres: demo: walsender replicator 10.0.0.2(40112) streaming 0/3000148`.
///
/// The cluster's name is optional. It can look like the name of a process, and so can the user with which a session's title begins.
struct ProcessTitle {
    /// What follows the cluster's name, up to the client's address.
    private let words: [Substring]
    /// Only the title of a connection has an address.
    private let hasClient: Bool

    init(_ text: String) {
        let all = text.split { $0 == " " || $0 == "\0" }
        let client = all.firstIndex { $0 == "[local]" || $0.hasSuffix(")") && $0.dropLast().last?.isNumber == true }
        let head = all[..<(client ?? all.endIndex)]
        words = head.lastIndex { $0.hasSuffix(":") }.map { Array(head[($0 + 1)...]) } ?? []
        hasClient = client != nil
    }

    /// A session of a user named `walsender` has the same title.
    var isSender: Bool { words.first == "walsender" }
    var isSession: Bool { hasClient && !isSender }

    /// Whether it is a background process with one of these names.
    func isProcess(_ names: String...) -> Bool {
        !hasClient && names.contains { words.starts(with: $0.split(separator: " ")) }
    }
}
