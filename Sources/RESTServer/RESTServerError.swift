/// Why the REST server cannot run, with advice on how to fix it.
package struct RESTServerError: Error, Hashable, Sendable, CustomStringConvertible {
    package var description: String

    package init(_ description: String) {
        self.description = description
    }
}
