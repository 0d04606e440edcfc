import AgentConfiguration
import ClusterModel
import ConfigurationTree
import HighAvailability
import Logging
import PeerClient
import PluginInterfaces
import PostgresControl
import SystemServices

/// Certificates, keys and logins that are renewed in place are used without a reload.
extension Agent {
    /// How long the files of one renewal may take to be written.
    private static let settling: Duration = .seconds(2)
    /// PostgreSQL's own, which it reads at a reload.
    private static let serverParameters = ["ssl_cert_file", "ssl_key_file", "ssl_ca_file", "ssl_crl_file"]
    /// The settings of a store that are its login.
    private static let loginKeys: Set<String> = ["username", "password", "token"]

    /// Uses certificates and keys that have changed on disk. What cannot be used yet is tried again at the next call.
    ///
    /// - Parameter others: has the parts outside the agent do the same; returns why they could not.
    package func takeRenewals(others: @Sendable () async -> String?) async {
        await noteCertificateEnds()
        let ofServer = Self.serverParameters.compactMap { inForce.layout.parameter($0) }
        let ofNextStore = next?.migration?.section.renewableFiles ?? []
        let paths = local.renewableFiles + ofNextStore + ofServer.filter { $0.hasPrefix("/") }
        if await haveChanged(paths) {
            repeat { try? await Task.sleep(for: Self.settling) } while await haveChanged(paths) && !Task.isCancelled
            logger.info("certificates or keys have been renewed: using them for new connections")
            isRenewing = true
            yield(.reloadWanted)
        }
        guard isRenewing else { return }
        let section = local.store.node
        let isStoreDone = await reconfigure(current.store, section)
        _ = await second?.store.reconfigure(section)
        var isNextStoreDone = true
        if let next, let file = next.migration { isNextStoreDone = await reconfigure(next.store, file.section.node) }
        let arePeersDone = await takeAddresses(local)
        let refusal = await others()
        if let refusal { logger.error("the REST API keeps its old certificate and key: \(refusal)") }
        isRenewing = !isStoreDone || !isNextStoreDone || !arePeersDone || refusal != nil
    }

    private func haveChanged(_ paths: [String]) async -> Bool {
        let last = renewedFiles
        let (changed, looked) = await blocking {
            var files = last
            return (files.haveChanged(paths), files)
        }
        renewedFiles = looked
        return changed
    }

    private func reconfigure(_ store: any CoordinationStore, _ section: ConfigurationNode) async -> Bool {
        switch await store.reconfigure(section) {
        case .taken, .unsupported: return true
        case .refused(let complaints):
            for complaint in complaints { logger.error("\(complaint)") }
            return false
        }
    }

    /// While the store does not answer, the reason may be a login that was changed there and in the configuration file. Other
    /// changes of the file wait for a reload.
    package func takeNewLogin() async {
        guard status.storeSilentSince != nil else { return }
        let name = local.store.name
        let loaded = await loadConfiguration(commandsOlderThan: Self.secretInterval) { $0.path.first == name }
        guard let newer = loaded.settings?.store, newer.name == local.store.name else { return }
        let section = local.store.node.replacing(Self.loginKeys, from: newer.node)
        guard section.jsonWithSecrets != local.store.node.jsonWithSecrets else { return }
        let link = current.id
        let outcome = await current.store.reconfigure(section)
        // It is tried again, because the store may accept it only later.
        if case .refused(let complaints) = outcome, section != triedSection {
            for complaint in complaints { logger.warning("the new credentials are not used yet: \(complaint)") }
        }
        triedSection = section
        guard case .taken = outcome, current.id == link else { return }
        local.take(StoreSection(name: newer.name, node: section))
        logger.info("the store does not respond: using the current credentials from the configuration file")
    }

    private func noteCertificateEnds() async {
        let files = local.certificateFiles
        certificateEnds = await blocking {
            var ends: [String: CertificateEnd] = [:]
            for file in files { ends[file.path] = CertificateEnd(of: file.path, isAuthority: file.isAuthority) }
            return ends
        }
        let now = Self.moment().wall
        remarks.set(
            certificateEnds.sorted { $0.key < $1.key }.compactMap { $0.value.complaint($0.key, at: now) },
            of: .certificates)
    }
}

extension ConfigurationNode {
    /// A mapping with the values of these keys from another one.
    fileprivate func replacing(_ keys: Set<String>, from other: ConfigurationNode) -> ConfigurationNode {
        let kept = pairs.filter { !keys.contains($0.key) }
        return ConfigurationNode(.map(kept + other.pairs.filter { keys.contains($0.key) }), at: mark)
    }
}
