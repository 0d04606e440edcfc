import SystemServices

/// Identifies the current boot of the host, because instants of CLOCK_BOOTTIME are meaningless after a reboot.
enum BootIdentity {
    /// Read once. If the kernel does not provide an ID, all boots look the same, and a lease may last too long after a
    /// reboot, but never too short.
    static let current: String = {
        let text = String(decoding: SystemFiles.read("/proc/sys/kernel/random/boot_id", limit: 64) ?? [], as: UTF8.self)
        let first = text.split(separator: "\n").first.map(String.init)
        return first ?? "unknown"
    }()
}
