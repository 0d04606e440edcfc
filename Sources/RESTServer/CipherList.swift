/// `restapi.ciphers`, in a form that the TLS library accepts. It ends the process if a list is invalid or selects nothing.
enum CipherList {
    /// No client can use it, because the server has no pre-shared key. It only keeps the list from being empty.
    private static let placeholder = "PSK-AES128-CBC-SHA"

    /// Throws if the list has something that the library does not understand. Names that it lacks select nothing.
    static func usable(_ text: String) throws(RESTServerError) -> String {
        let rules = text.split { ":, ;".contains($0) }
        // The library allows no operators beside groups.
        let hasGroups = text.contains("[")
        for rule in rules where !isValid(rule, besideGroups: hasGroups) {
            throw RESTServerError("restapi.ciphers: '\(rule.prefix(60))' is not supported; remove it")
        }
        // To exclude ciphers for good is the same as to remove them at the end, but would exclude the placeholder too.
        let removals = rules.filter { $0.hasPrefix("!") }.map { "-" + $0.dropFirst() }
        return (rules.filter { !$0.hasPrefix("!") }.map(String.init) + removals + [placeholder]).joined(separator: ":")
    }

    private static func isValid(_ rule: Substring, besideGroups: Bool) -> Bool {
        func areNames(_ text: Substring) -> Bool {
            text.split(separator: "+", omittingEmptySubsequences: false).allSatisfy { name in
                name.first.map { $0.isLetter || $0.isNumber } == true
                    && name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-._".contains($0)) }
            }
        }
        if rule.hasPrefix("["), rule.hasSuffix("]") {
            return rule.dropFirst().dropLast().split(separator: "|", omittingEmptySubsequences: false).allSatisfy(
                areNames)
        }
        // The library cuts this word off the list's beginning, whatever follows it.
        if rule.hasPrefix("DEFAULT") { return rule == "DEFAULT" }
        if besideGroups { return areNames(rule) }
        return rule == "@STRENGTH" || areNames(rule.dropFirst(rule.first.map("!+-".contains) == true ? 1 : 0))
    }
}
