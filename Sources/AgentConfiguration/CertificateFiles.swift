import ConfigurationTree

/// The files with certificates and keys that a configuration names.
extension Settings {
    package struct CertificateFile: Hashable, Sendable {
        package var path: String
        /// Others are checked with it.
        package var isAuthority: Bool
    }

    /// Those with certificates, each once.
    package var certificateFiles: [CertificateFile] {
        let own = [restAPI.certificateFile, control.certificateFile, store.node["cert"]?.text]
        let authorities = [restAPI.caFile, control.caFile, store.node["cacert"]?.text]
        var seen: Set<String> = []
        let all = own.map { ($0, false) } + authorities.map { ($0, true) }
        return all.compactMap { path, isAuthority in
            guard let path, path.hasPrefix("/"), seen.insert(path).inserted else { return nil }
            return CertificateFile(path: path, isAuthority: isAuthority)
        }
    }

    /// The same with the files of the keys.
    package var renewableFiles: [String] {
        let files =
            [restAPI.certificateFile, restAPI.keyFile, restAPI.caFile]
            + [control.certificateFile, control.keyFile, control.caFile]
        return files.compactMap(\.self).filter { $0.hasPrefix("/") } + store.renewableFiles
    }
}

extension StoreSection {
    /// The files with its certificates and its key.
    package var renewableFiles: [String] {
        ["cert", "key", "cacert"].compactMap { node[$0]?.text }.filter { $0.hasPrefix("/") }
    }
}
