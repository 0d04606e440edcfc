import AgentConfiguration
import ClusterModel
import ConfigurationTree
import HighAvailability
import PeerClient
import PluginInterfaces
import SystemServices

extension Trials {
    /// Looks at the certificates of the store's servers. They often expire together, and then no member can reach the store.
    mutating func tryStoreCertificates() async {
        let store = subject.configuration.local.store
        // While the store cannot be read, the errors of its connections give the reason.
        guard subject.view != nil, let factory = subject.plugins.store(section: store.name) else { return }
        for server in factory.encryptedServers(store.node) {
            let owner = "of the store's server \(server)"
            await attempt("the certificate \(owner)", given: server) { () async -> TrialOutcome in
                guard let end = await CertificateEnd.presented(by: server, within: Self.patience) else {
                    return .unknown
                }
                guard let text = end.complaint(owner, at: SystemClock.wallTime()) else { return .found([]) }
                return .found([FailedTrial(text, remedy: "renew it on that server")])
            }
        }
    }
}
