import ClusterModel
import Dispatch
import HighAvailability
import Logging
import PostgresControl

/// The settings with which PostgreSQL last ran, for the case that it does not start with newer ones.
struct LastStart: Hashable, Sendable {
    /// What is kept in `state_dir`.
    struct Record: Hashable, Sendable {
        /// Those that only a start can change, and those of TLS, as the running server told them.
        var settings: [ServerSetting]
        /// The server's major version. Another one has other settings.
        var version: Int
        /// When the server started that told them, or that runs with them.
        var server: String
        /// Why that server did not start with newer settings; nil if it did.
        var failure: String?
    }

    var record: Record?
    /// Whether the next start uses them.
    var isUsed = false
    /// Why the last start failed; nil if it did not.
    var failure: String?

    /// Whether `pg_hba.conf` was the reason. PostgreSQL reads it last, so its settings are all right. With any other reason the
    /// newest rules count, because they may be stricter.
    var isHBAFaulty: Bool { failure?.contains("pg_hba.conf") == true }

    /// The settings for a server of this version; nil if there are none.
    func settings(for version: Int?) -> [ServerSetting]? {
        guard let record, record.version == version, !record.settings.isEmpty else { return nil }
        return record.settings
    }

    /// What a start needs on its command line, where it counts more than any file.
    func overrides(_ layout: PostgresLayout, version: Int?) -> [ServerSetting] {
        guard !isHBAFaulty, let settings = settings(for: version) else { return [] }
        return settings.filter { setting in
            !setting.name.hasPrefix("ssl") || layout.parameter(setting.name).map { $0 != setting.value } ?? false
        }
    }

    /// What an operator has to know while PostgreSQL runs with older settings.
    ///
    /// - Parameter pending: the settings that wait for a restart.
    func remark(pending: JSONObject?, _ layout: PostgresLayout) -> String? {
        guard let record, let failure = record.failure else { return nil }
        var changes = (pending?.members ?? []).map { change in
            "\(change.key) \(change.value["old_value"]?.string ?? "?")->\(change.value["new_value"]?.string ?? "?")"
        }
        // PostgreSQL does not tell of these, because a reload can change them.
        for setting in record.settings where setting.name.hasPrefix("ssl") {
            guard let configured = layout.parameter(setting.name), configured != setting.value else { continue }
            changes.append("\(setting.name) \(setting.value)->\(configured)")
        }
        if changes.isEmpty { return nil }
        return "PostgreSQL did not start with its newest settings, and is running with the previous ones: "
            + changes.joined(separator: ", ") + ". Correct them, then restart this member. " + failure
    }
}

extension StateDirectory {
    private static let lastStart = "last_start"

    func savedLastStart() -> LastStart.Record? {
        guard let bytes = read(Self.lastStart), let value = try? JSONValue.parse(bytes),
            let settings = value["settings"]?.object, let version = value["version"]?.integer,
            let server = value["server"]?.string
        else { return nil }
        return LastStart.Record(
            settings: settings.members.compactMap { member in
                member.value.string.map { ServerSetting(member.key, $0) }
            }, version: Int(clamping: version), server: server, failure: value["failure"]?.string)
    }

    func save(_ record: LastStart.Record) throws(AgentError) {
        var value: JSONObject = [
            "settings": .object(JSONObject(record.settings.map { ($0.name, .string($0.value)) })),
            "version": .integer(Int64(record.version)), "server": .string(record.server),
        ]
        if let failure = record.failure { value["failure"] = .string(failure) }
        try write(Self.lastStart, Array(JSONValue.object(value).serialized().utf8))
    }
}

extension Agent {
    /// Takes from a look at PostgreSQL what operators have to know of its configuration.
    func note(
        _ result: Result<PostgresSample, PostgresError>, of monitor: PostgresMonitor, usesOlderLogin: Bool,
        faultyRules rules: [String], configurationTime: String?
    ) async {
        switch result {
        case .success(let sample):
            note(sampleError: nil)
            if lockout?.isBlind == true { note(lockout: nil) }
            remarks.set(
                usesOlderLogin
                    ? [
                        "postgresql.authentication.superuser: PostgreSQL rejects the new credentials, so the previous ones are still used; change "
                            + "the password in PostgreSQL too, or correct the file and run `matriarch reload`"
                    ] : [], of: .logins)
            remarks.set(
                rules.isEmpty
                    ? []
                    : [
                        "pg_hba.conf: PostgreSQL keeps using the previous rules because of \(rules.joined(separator: ", ")); correct them "
                            + "and run `matriarch reload`"
                    ], of: .access)
            takeInventory(after: sample, configurationTime: configurationTime)
            makeTrials(after: sample, configurationTime: configurationTime)
            await noteStart(of: sample, monitor)
        case .failure(let error):
            note(sampleError: error)
            if error.isLockout { return note(lockout: Lockout(reason: error.description, isBlind: true)) }
            guard error.isRefusal, !error.isFailedQuery else { return }
            remarks.set([error.refusedLogin(of: inForce.layout.superuser.user)], of: .logins)
        }
    }

    private func noteStart(of sample: PostgresSample, _ monitor: PostgresMonitor) async {
        if lastStart.record?.server != sample.postmasterStartTime {
            var record = lastStart.record
            if lastStart.isUsed {
                record?.failure = lastStart.failure ?? "See the PostgreSQL log for the reason."
                record?.server = sample.postmasterStartTime
            } else {
                do throws(PostgresError) {
                    record = LastStart.Record(
                        settings: try await monitor.startSettings(within: .seconds(5)),
                        version: sample.serverVersion / 10_000, server: sample.postmasterStartTime)
                } catch {
                    // The next look asks again.
                    return
                }
            }
            guard let record else { return }
            lastStart.record = record
            let state = self.state
            let logger = self.logger
            stateQueue.async {
                do throws(AgentError) {
                    try state.save(record)
                } catch {
                    logger.warning("\(error)")
                }
            }
        }
        remarks.set(lastStart.remark(pending: sample.pendingRestart, inForce.layout).map { [$0] } ?? [], of: .start)
    }
}
