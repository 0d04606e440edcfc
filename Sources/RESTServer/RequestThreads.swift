import SystemServices

/// The two threads that answer requests. Each does its work in the order of arrival, and a connection has one request under
/// way at a time, so connections are served in turn. However many requests there are, the threads that the agent's other
/// tasks share stay free.
struct RequestThreads: Sendable {
    /// Runs the task of each connection, which answers health checks, other members and requests for changes.
    let connections: ThreadTaskExecutor
    /// Makes the documents that take long, so that they delay only each other.
    let reports: ThreadTaskExecutor

    init() throws(RESTServerError) {
        do {
            connections = ThreadTaskExecutor(try WorkerThread("rest"))
            reports = ThreadTaskExecutor(try WorkerThread("rest-reports"))
        } catch {
            throw RESTServerError("restapi: \(error)")
        }
    }
}
