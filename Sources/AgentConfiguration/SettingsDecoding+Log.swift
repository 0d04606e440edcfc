import ClusterModel
import ConfigurationTree

/// The section `log`.
extension SettingsDecoding {
    func log() -> LogSettings {
        var result = LogSettings()
        guard let section = optionalSection("log") else { return result }
        result.kind = section.word("type", or: "plain") == "json" ? .json : .plain
        result.level = level("level", in: section) ?? .info
        result.tracebackLevel = section.node("traceback_level").flatMap(Self.level) ?? .error
        result.lineFormat = LogFormat(section)
        result.staticFields = JSONObject(
            (section.map("static_fields") ?? []).map { (key: $0.key, value: $0.value.json) })
        result.maximumQueueSize = section.maximum("max_queue_size")
        result.directory = section.stringIfSet("dir")
        result.fileCount = section.number("file_num")
        result.fileSize = section.maximum("file_size")
        result.fileMode = fileMode(in: section)
        for pair in section.map("loggers") ?? [] {
            let loggers = section.reader(
                for: ConfigurationNode(.map([pair]), at: pair.keyMark), path: section.path(of: "loggers"))
            if let level = level(pair.key, in: loggers) {
                result.loggers.append(.init(name: pair.key, level: level))
            }
        }
        result.copiesServerLog = section.bool("copy_postgresql")
        result.deduplicatesHeartbeat = section.flag("deduplicate_heartbeat_logs")
        return result
    }

    private func level(_ key: String, in section: ConfigurationReader) -> LogSettings.Level? {
        guard let node = section.node(key), !node.isEmpty else { return nil }
        if let level = Self.level(node) { return level }
        section.complain(key, SettingsTable.known("log.level").refusal(of: node))
        return nil
    }

    /// A level by its name, or by its number in Python.
    private static func level(_ node: ConfigurationNode) -> LogSettings.Level? {
        let levels = LogSettings.Level.allCases
        if case .integer(let number)? = node.resolved { return levels.first { $0.rawValue >= number } ?? .critical }
        let name = node.text.flatMap(SettingsTable.known("log.level").word)
        return levels.first { $0.name == name }
    }

    /// An invalid mode is ignored, because the nearest valid one could let every user change the file.
    private func fileMode(in section: ConfigurationReader) -> Int? {
        guard let node = section.node("mode"), !node.isEmpty else { return nil }
        let mode = section.row("mode").number(node)
        if mode == nil { section.warn("mode", "is not a file mode such as 0640; ignored") }
        return mode
    }
}
