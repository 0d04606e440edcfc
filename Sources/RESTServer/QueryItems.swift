import ClusterModel

/// The query parameters of a request, percent-decoded. If a name is repeated, the first one counts.
package struct QueryItems: Hashable, Sendable, ExpressibleByDictionaryLiteral {
    private var items: [Item] = []

    private struct Item: Hashable, Sendable {
        var name: String
        var value: String
    }

    package init(_ text: some StringProtocol = "") {
        for pair in text.split(separator: "&") {
            let parts = pair.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard let name = parts.first else { continue }
            let value = parts.count > 1 ? PercentEncoding.decodeQuery(parts[1]) : ""
            items.append(Item(name: PercentEncoding.decodeQuery(name), value: value))
        }
    }

    package init(dictionaryLiteral elements: (String, String)...) {
        items = elements.map { Item(name: $0.0, value: $0.1) }
    }

    package subscript(name: String) -> String? { items.first { $0.name == name }?.value }

    /// The `tag_<name>` parameters, without this prefix.
    var tags: [(name: String, value: String)] {
        items.filter { $0.name.hasPrefix("tag_") }.map { (String($0.name.dropFirst(4)), $0.value) }
    }
}
