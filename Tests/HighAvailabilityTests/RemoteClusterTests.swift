import HighAvailability
import Testing

struct RemoteClusterTests {
    @Test(arguments: [("", [5432, 5432]), ("5433", [5433, 5433]), ("5433, 54x4", [5433, 0]), ("99999", [0, 0])])
    func `an invalid port never means the default one`(text: String, ports: [Int]) {
        #expect(RemoteCluster(host: "a,b", port: text).servers.map(\.port) == ports)
    }
}
