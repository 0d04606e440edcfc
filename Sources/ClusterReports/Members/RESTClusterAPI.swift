package import ClusterModel
package import PeerClient

/// The members' REST API over HTTP.
package struct RESTClusterAPI: ClusterAPI {
    private let client: PeerClient

    package init(client: PeerClient) {
        self.client = client
    }

    package func call(_ method: String, base: String, path: String, body: JSONValue?, within: Duration) async
        -> APIOutcome
    {
        switch await client.call(method: method, base: base, path: path, body: body, within: within) {
        case .success(let answer): .answer(APIAnswer(status: answer.status, body: answer.body))
        case .failure(let error): .unreachable(error.reason)
        }
    }

    package func close() async {
        await client.shutdown()
    }
}
