import ArgumentParser

/// patronictl's options for a display that refreshes itself.
struct WatchOptions: ParsableArguments {
    @Option(name: [.customShort("w"), .customLong("watch")], help: "Refresh every N seconds, until Ctrl-C.")
    var watch: Double?

    @Flag(name: .customShort("W"), help: "Refresh every 2 seconds.")
    var watchDefault = false

    var repeats: Bool { watch != nil || watchDefault }

    func validate() throws {
        if let watch, watch <= 0 || watch > 86_400 {
            throw ValidationError("--watch must be greater than 0 and at most 86400")
        }
    }

    /// Writes the text once, or again and again.
    func show(_ text: () async throws -> String) async throws {
        let environment = CommandEnvironment.current
        guard let period = watch ?? (watchDefault ? 2 : nil) else { return environment.write(try await text()) }
        while true {
            do {
                let next = try await text()
                environment.clearScreen()
                environment.write(next)
            } catch let failure as CommandFailure where failure.status == 1 {
                // Keep going: the members may come back.
                environment.clearScreen()
                environment.complain("\(failure)")
            }
            try await environment.sleep(.seconds(period))
        }
    }
}
