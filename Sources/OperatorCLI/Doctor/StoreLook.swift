import AgentConfiguration
import ClusterModel
import ClusterReports
import ClusterStore
import ConfigurationTree
import HighAvailability
import PluginInterfaces

/// Collects the facts about the store: reads the cluster, asks the plugin about its servers, opens a session and
/// closes it.
enum StoreLook {
    static func facts(_ opened: OpenedStore, _ settings: Settings, within limit: Duration) async -> StoreFacts {
        var facts = StoreFacts(section: opened.section)
        let deadline = SystemClock.now() + limit
        var snapshot: StoreSnapshot?
        while snapshot == nil {
            let start = SystemClock.now()
            do throws(StoreError) {
                // The first connection may still be under way.
                snapshot = try await opened.store.read(.all, .linearizable, within: max(deadline - start, .zero))
                facts.took = SystemClock.now() - start
            } catch {
                facts.error = error.description
                if [.notAuthorized, .misconfigured].contains(error.code) || SystemClock.now() >= deadline { break }
                try? await Task.sleep(for: .milliseconds(50))
            }
        }
        facts.findings = await opened.store.findings(within: min(limit, .seconds(5)))
        guard let snapshot else { return facts }
        facts.error = nil
        facts.keys = snapshot.entries.count
        facts.leader = snapshot["leader"].map { String(decoding: $0.value, as: UTF8.self) }

        let dynamic = self.dynamic(snapshot, settings, opened.root)
        facts.configurationComplaints = dynamic.complaints
        facts.isSynchronous = dynamic.settings.synchronousMode != .off
        facts.primaryStartTimeout = dynamic.settings.primaryStartTimeout
        if dynamic.isOfStore {
            facts.unsupported = UnsupportedSetting.findings(in: dynamic.settings)
        }
        facts.timingSource = dynamic.source
        let view = ClusterCodec.view(of: snapshot)
        let members = view.members
        facts.isPaused = view.isPaused
        facts.commitsLocally = members.contains { $0.localCommits != nil }
        facts.zones = ZoneFacts(
            losses: ZoneLoss.all(in: view), unplaced: members.filter { $0.tags.zone == nil }.map(\.name),
            preferred: dynamic.settings.preferredZone, isStrict: dynamic.settings.synchronousZoneStrict)
        (facts.zones.storeAddresses, facts.zones.addresses) = await SiteLook.addresses(view, settings)
        let answers = await report(view, settings)
        facts.view = view
        facts.dynamic = dynamic.settings
        facts.responding = Set(((try? answers.get())?.members ?? []).filter { $0.status != nil }.map(\.name))
        facts.partner = await SiteLook.partner(view, settings)
        facts.cluster = DoctorRules.cluster((try? answers.get()) ?? ClusterReport(view))
        if case .failure(let error) = answers { facts.cluster.append(DoctorRules.omission("the members: \(error)")) }
        facts.stalls = StallLook.facts(view, dynamic.settings, answers)
        facts.risks = (try? answers.get())?.failoverRisks(configuration: view.configuration ?? JSONObject()) ?? []
        facts.wantsMajority = dynamic.settings.failsafeMajority
        facts.majorityObstacle = view.majorityObstacle
        let isMixed = members.contains { !$0.isMatriarch }
        let (timing, complaints) = dynamic.settings.timing(allPeersOurs: !isMixed)
        facts.takeover = TakeoverFacts(
            LivePicture(
                (try? answers.get()) ?? ClusterReport(view), configuration: view.configuration ?? JSONObject(),
                history: view.history))
        facts.timingComplaints = complaints.map(\.description)
        do throws(StoreError) {
            facts.lease = try await lease(of: timing.ttl, outage: timing.retryTimeout, opened, within: limit)
        } catch {
            facts.sessionError = error.description
            return facts
        }
        if !isMixed, !members.isEmpty {
            // If this request fails, the advice is left out. Problems with the store have been recorded above.
            facts.shortest = try? await lease(of: shortestTTL, outage: .seconds(1), opened, within: limit)
        }
        return facts
    }

    /// Asks each member for its status.
    private static func report(_ view: ClusterView, _ settings: Settings) async -> Result<ClusterReport, any Error> {
        if view.members.isEmpty { return .success(ClusterReport(view)) }
        do {
            let api = try RESTClusterAPI(ControlConfiguration(node: settings.tree))
            let report = await api.withStatuses(ClusterReport(view), isDetailed: true)
            await api.close()
            return .success(report)
        } catch {
            return .failure(error)
        }
    }

    /// The shortest valid `ttl`: `loop_wait` + 2 * `retry_timeout`, with both at one second.
    static let shortestTTL = Duration.seconds(3)

    /// Opens and closes a session, to learn which lease the store grants for this lifetime.
    private static func lease(
        of lifetime: Duration, outage: Duration, _ opened: OpenedStore, within limit: Duration
    ) async throws(StoreError) -> StoreFacts.Lease {
        let shortest = RenewalPlan.shortestLease(outlasting: outage, ttl: lifetime)
        let session = try await opened.store.openSession(
            SessionRequest(lifetime: lifetime, shortestLease: shortest, name: "doctor"), within: limit)
        let lease = StoreFacts.Lease(
            asked: lifetime, granted: max(session.granted, session.offered), wishedInterval: session.renewalInterval,
            intervalsBehind: session.intervalsBehind, shortestInterval: session.shortestRenewalInterval,
            lag: session.lag, outage: outage)
        await session.close(abandon: false)
        return lease
    }

    /// The dynamic configuration in effect: from the store, else from the file, else the defaults.
    private static func dynamic(
        _ snapshot: StoreSnapshot, _ settings: Settings, _ root: String
    ) -> (settings: DynamicSettings, source: String, isOfStore: Bool, complaints: [ConfigurationComplaint]) {
        var complaints: [ConfigurationComplaint] = []
        if let value = snapshot["config"]?.value {
            if let document = (try? JSONValue.parse(value))?.object {
                let admitted = DynamicSettings.admit(document, last: nil, source: "key \(root)config")
                return (admitted.settings, "the cluster's configuration", true, admitted.complaints)
            }
            complaints = [
                ConfigurationComplaint(
                    at: SourceMark(source: "key \(root)config"), path: "",
                    "is not a JSON object, so all members ignore it")
            ]
        }
        if let node = settings.bootstrap?.dynamicNode,
            let found = DynamicSettings.decode(node, path: "bootstrap.dcs").settings
        {
            return (found, "bootstrap.dcs", false, complaints)
        }
        return (DynamicSettings(), "the default", false, complaints)
    }
}
