#if ZooKeeper
    import PluginInterfaces

    /// A quota of ZooKeeper on a node and everything below it, as `/zookeeper/quota` records it.
    struct Quota: Hashable, Sendable {
        static let remedy = "ask the ensemble's owner to raise it with setquota"

        let path: String
        private let limits: [String: Int64]
        private let usage: [String: Int64]

        /// Both values have the form `count=5,bytes=-1=;byteHardLimit=-1;countHardLimit=10`, where -1 means no limit.
        init(path: String, limits: [UInt8], usage: [UInt8]) {
            self.path = path
            self.limits = Self.numbers(in: limits)
            self.usage = Self.numbers(in: usage)
        }

        private static func numbers(in value: [UInt8]) -> [String: Int64] {
            var numbers: [String: Int64] = [:]
            for field in String(decoding: value.prefix(1000), as: UTF8.self).split(whereSeparator: { ",;".contains($0) }
            ) {
                let parts = field.split(separator: "=")
                if parts.count == 2, let number = Int64(parts[1]), number >= 0 { numbers[String(parts[0])] = number }
            }
            return numbers
        }

        /// One for each hard limit. The servers only log that a soft one is exceeded.
        var findings: [StoreFinding] {
            // A failover or a new member needs this reserve.
            [
                finding("nodes", used: usage["count"], limit: limits["countHardLimit"], reserve: 5),
                finding("bytes", used: usage["bytes"], limit: limits["byteHardLimit"], reserve: 4096),
            ].compactMap(\.self)
        }

        private func finding(_ unit: String, used: Int64?, limit: Int64?, reserve: Int64) -> StoreFinding? {
            guard let used, let limit else { return nil }
            let text = "\(path) uses \(used) of the \(limit) \(unit) of its hard quota"
            if limit - used >= reserve { return StoreFinding(.fine, text) }
            return StoreFinding(
                .warning, text + ": if the servers enforce it, they may refuse a new member or a failover",
                remedy: Self.remedy)
        }
    }
#endif
