#if ZooKeeper
    import ClusterModel
    import PluginInterfaces
    import Synchronization
    import SystemServices

    /// Follows `reconfig`.
    extension ZooKeeperConnection {
        /// Called after each connect, and when the watch fires. The reads take turns, so that the newest one counts.
        func followAnnouncement() {
            state.withLock { state in
                state.announcementRead = Task { [previous = state.announcementRead] in
                    await previous?.value
                    await readAnnouncement(within: asked)
                }
            }
        }

        /// An owner may hide the node, and a server before 3.5 lacks it. Then only `hosts` counts.
        func readAnnouncement(within limit: Duration) async {
            guard route.followsReconfig, case .connected = phase, let handle = state.withLock({ $0.handle }) else {
                return
            }
            let reply = await handle.get(EnsembleAnnouncement.path, watch: true).wait(until: SystemClock.now() + limit)
            guard case .success(let node) = reply else { return }
            let isNews = await blocking { [route] in
                guard route.learn(EnsembleAnnouncement(node.value)) else { return false }
                _ = route.addresses()
                return true
            }
            guard isNews else { return }
            // The library's list may have announced servers that are removed now.
            state.withLock { $0.mayMeetStrangers = true }
            // The agent saves the servers after a signal.
            signal(.changed(nil))
        }
    }
#endif
