/// Where a server looks for the libraries that it loads.
package struct LibraryPath: Hashable, Sendable {
    private var own: String
    private var directories: [String]

    /// The two values for the initializer, as the columns of a query.
    static let columns =
        "(SELECT setting FROM pg_config WHERE name = 'PKGLIBDIR'), current_setting('dynamic_library_path')"

    /// - Parameters:
    ///   - own: what `$libdir` stands for.
    ///   - path: `dynamic_library_path`.
    package init(own: String, path: String) {
        self.own = own
        directories = path.split(separator: ":").map { String($0.replacing("$libdir", with: own)) }
    }

    /// Whether there is certainly no such file. It is not loaded, because that would run its code. Blocks.
    package func lacks(_ name: String) -> Bool {
        var places = [name]
        if !name.hasPrefix("/") {
            // From version 18 on, the path applies to a name with `$libdir/` too.
            let rest = name.trimmingPrefix("$libdir/")
            if rest == name, name.contains("/") { return false }
            places = ([own] + directories).map { "\($0)/\(rest)" }
        }
        return !places.contains { Files.facts($0) != nil || Files.facts($0 + ".so") != nil }
    }
}
