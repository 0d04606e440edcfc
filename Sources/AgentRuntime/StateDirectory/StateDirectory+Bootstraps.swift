import HighAvailability

/// Failed bootstraps, which the next agent must know of to delay its own attempt.
extension StateDirectory {
    func failedBootstraps() -> FailedBootstraps? {
        let lines = lines(of: .failedBootstraps)
        guard let count = lines.first.flatMap({ Int(UInt16($0) ?? 0) }), let text = lines.dropFirst().first else {
            return nil
        }
        return FailedBootstraps(count: count, lastFailure: text)
    }

    /// Blocks. A record that cannot be written only costs the delay.
    func note(_ end: JobEnd, of job: Job, hasPostBootstrap: Bool) {
        switch (job, end) {
        case (.bootstrap, .failed(let why)), (.postBootstrap, .failed(let why)):
            let count = min((failedBootstraps()?.count ?? 0) + 1, 1000)
            try? save(["\(count)", why.replacing("\n", with: " ")], as: .failedBootstraps)
        case (.bootstrap, .made) where !hasPostBootstrap, (.postBootstrap, .done), (.clone, .made):
            remove(List.failedBootstraps.rawValue)
        default: break
        }
    }
}
