/// A store in which the members register more than their keys.
package protocol StoreWithRegistrations: CoordinationStore {
    /// Removes that for a cluster whose keys have been removed. Returns what it was, in words.
    func removeRegistrations(within limit: Duration) async throws(StoreError) -> [String]
}
