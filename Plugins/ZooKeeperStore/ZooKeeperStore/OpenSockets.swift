#if ZooKeeper
    import Glibc

    /// This process's sockets, according to the kernel.
    enum OpenSockets {
        /// Whether this process has the other end of a connection.
        ///
        /// Only the two ends of one connection have the same pair of addresses, as long as it exists. So no other
        /// process can pretend to be this one, even if it runs as the same user.
        ///
        /// Also prevents child processes from inheriting both ends. The libraries that created them do not do this,
        /// and a child could use a connection or keep it open after it was closed here.
        static func hold(from near: ServerAddress, to far: ServerAddress) -> Bool {
            keepFromChildren(far, near)
            return keepFromChildren(near, far)
        }

        /// Sets close-on-exec for a connection's descriptor; returns false if there is none.
        @discardableResult
        static func keepFromChildren(_ own: ServerAddress, _ peer: ServerAddress) -> Bool {
            for number in descriptors() {
                let copy = fcntl(number, F_DUPFD_CLOEXEC, 0)
                guard copy >= 0 else { continue }
                defer { close(copy) }
                guard ServerAddress.own(of: copy) == own, ServerAddress.peer(of: copy) == peer else { continue }
                _ = fcntl(number, F_SETFD, FD_CLOEXEC)
                return true
            }
            return false
        }

        private static func descriptors() -> [Int32] {
            guard let directory = opendir("/proc/self/fd") else { return [] }
            defer { closedir(directory) }
            // The descriptor may have been closed and reused in the meantime.
            let own = dirfd(directory)
            var numbers: [Int32] = []
            while let entry = readdir(directory) {
                let name = withUnsafeBytes(of: entry.pointee.d_name) { bytes in
                    String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
                }
                if let number = Int32(name), number != own { numbers.append(number) }
            }
            return numbers
        }
    }
#endif
