import ClusterModel
import ConfigurationTree
import HighAvailability
import Simulation
import Testing

@testable import AgentConfiguration

/// Every value that the table of settings allows works, at both ends of its range.
@Suite struct RangeTests {
    struct End: Sendable, CustomTestStringConvertible {
        var key: String
        var value: Int
        var testDescription: String { "\(key): \(value)" }

        /// A document with this value in its place.
        func set(in document: JSONObject, at path: ArraySlice<Substring>? = nil) -> JSONObject {
            let path = path ?? key.split(separator: ".")[...]
            let name = String(path[path.startIndex])
            var document = document
            document[name] =
                path.count == 1
                ? .integer(Int64(value)) : .object(set(in: document[name]?.object ?? [:], at: path.dropFirst()))
            return document
        }
    }

    static func ends(in places: SettingRow.Place...) -> [End] {
        SettingsTable.rows.filter { places.contains($0.place) }.flatMap { row -> [End] in
            let values: [Int] =
                switch row.kind {
                case .number, .seconds, .size: [row.least ?? .min, row.most ?? .max]
                case .duration: [row.least ?? 0, row.most ?? Int.max / 1_000_000]
                default: []
                }
            return values.map { End(key: row.key, value: $0) }
        }
    }

    private func machineSettings(_ document: JSONObject) throws -> MachineSettings {
        #expect(ConfigurationChange(from: [:], to: document).refusals == [])
        let dynamic = try #require(DynamicSettings.decode(.object(document), source: "config").settings)
        var settings = MachineSettings(dynamic, dynamic.timing(allPeersOurs: true).timing)
        settings.bootstrapConfiguration = document
        return settings
    }

    /// A cluster begins with these settings, accepts writes, and replaces a leader whose host is lost.
    private func requireThatItWorks(_ document: JSONObject) throws {
        let settings = try machineSettings(document)
        let cluster = SimulatedCluster(3, ttl: settings.ttl) { own, _ in own = settings }
        let limit = settings.ttl * 2 + .seconds(60)
        cluster.startAll()
        try #require(cluster.run(until: { $0.isHealthy(3) }, within: limit) != nil, "\(cluster.story())")
        cluster.run(for: limit)
        let leader = try #require(cluster.primary, "\(cluster.story())")
        #expect(cluster.store.terms.count == 1, "\(cluster.story())")
        cluster.killHost(cluster[leader])
        // Without a synchronous standby, only the leader is known to have all commits.
        if settings.synchronous.mode != .off, settings.synchronous.count == 0 { cluster.startHost(cluster[leader]) }
        #expect(cluster.run(until: { $0.primary != nil }, within: limit) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test(arguments: ends(in: .cluster, .both), ["off", "on"])
    func `a cluster works with each end of a dynamic setting`(end: End, synchronous: String) throws {
        try requireThatItWorks(end.set(in: ["synchronous_mode": .string(synchronous)]))
    }

    @Test(arguments: ends(in: .cluster).filter { ["loop_wait", "retry_timeout"].contains($0.key) })
    func `the other times work with the longest ttl`(end: End) throws {
        let longest = try #require(SettingsTable.known("ttl").most)
        try requireThatItWorks(end.set(in: ["ttl": .integer(Int64(longest))]))
    }

    @Test func `the shortest takeover_after is raised to a time that can be measured`() throws {
        #expect(try machineSettings(["takeover_after": "1us"]).takeoverAfter == .milliseconds(50))
        #expect(try machineSettings(["takeover_after": 0]).takeoverAfter == .zero)
    }

    @Test(arguments: ends(in: .file, .both))
    func `a file is accepted with each end of a setting`(end: End) throws {
        let minimal = try #require(try YAMLParser.parse(text: Samples.minimal, source: "c").json.object)
        let text = JSONValue.object(end.set(in: minimal)).serialized()
        #expect(Samples.load(text).complaints.filter { $0.severity == .error }.map(\.description) == [])
    }

    @Test func `a remote port that is no number is refused, but does not block other changes once it is stored`() {
        let wrong: JSONObject = ["standby_cluster": ["host": "far", "port": "54x2"]]
        #expect(ConfigurationChange(from: [:], to: wrong).refusals.count == 1)
        #expect(ConfigurationChange(from: wrong, to: wrong.merging(["ttl": 40])).refusals == [])
        #expect(ConfigurationChange(from: [:], to: ["standby_cluster": ["port": "5432, 5433"]]).refusals == [])
    }

    @Test func `a ttl above the longest lease is lowered, with a warning`() throws {
        let dynamic = try #require(try Samples.dynamic(#"{"ttl": 30000}"#).settings)
        let (timing, complaints) = dynamic.timing(allPeersOurs: true)
        #expect(timing.ttl == .seconds(3600))
        #expect(
            complaints.map(\.message) == ["30000 seconds is above 3600, the longest lease that is possible; using 3600"]
        )
        #expect(timing.inForce(asked: dynamic).contains("Patroni would use ttl 30000"))
        #expect(ConfigurationChange(from: [:], to: ["ttl": 30000]).unfit.map(\.key) == ["ttl"])
        #expect(ConfigurationChange(from: [:], to: ["ttl": 3600]).unfit.isEmpty)
    }
}
