#if ZooKeeper
    /// Decides between the servers of `hosts` and those that the ensemble has announced.
    struct ServerChoice {
        /// Those of `hosts` that still belong to the ensemble. An owner may want clients to stay on them.
        var configured: [ServerAddress]
        var announced: [ServerAddress]
        /// The rest of `hosts`. Such an address may have been given to another ensemble.
        var retired: [ServerAddress]
        /// The transaction of the announcement. A server that lacks it does not belong to this ensemble.
        var announcedBy: UInt64

        /// Probes each group only if the earlier ones are of no use.
        func best(probing probe: ([ServerAddress]) -> ServerSurvey) -> ServerSurvey {
            var best = probe(configured)
            if best.serving.isEmpty, !announced.allSatisfy(configured.contains) {
                let others = probe(announced)
                if !others.serving.isEmpty || best.alive.isEmpty { best = others }
            }
            guard best.alive.isEmpty, !retired.isEmpty else { return best }
            // This host may not reach the announced servers, or the announcement may be out of date.
            let last = probe(retired)
            let related = zip(last.servers, last.answers).filter {
                $1?.role != .standalone && $1?.newest ?? 0 >= announcedBy
            }
            return related.isEmpty
                ? best : ServerSurvey(servers: related.map(\.0), answers: related.map(\.1), fastest: last.fastest)
        }
    }
#endif
