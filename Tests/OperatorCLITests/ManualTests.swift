import ClusterModel
import Foundation
import Testing

@testable import ClusterReports
@testable import OperatorCLI

/// The manual agrees with the program. With `MATRIARCH_RECORD=1` the generated pages are written again.
@Suite struct ManualTests {
    private static let root = URL(filePath: #filePath).appending(path: "../../..").standardized

    private func files(in folders: [String], ending: String) throws -> [URL] {
        try folders.flatMap { name in
            let folder = Self.root.appending(path: name)
            return try FileManager.default.subpathsOfDirectory(atPath: folder.path)
                // The fuzzers and the example plugins have builds of their own, with other projects' files.
                .filter { $0.hasSuffix(ending) && !$0.contains(".build/") }
                .map { folder.appending(path: $0) }
        }
    }

    private func text(_ file: URL) throws -> String { try String(contentsOf: file, encoding: .utf8) }

    @Test(arguments: ["settings", "messages", "commands"])
    func `a generated page has a row for everything`(name: String) throws {
        let file = Self.root.appending(path: "docs/reference/\(name).md")
        let found = try text(file)
        let mark = try #require(found.firstRange(of: "-->\n\n"))
        let generated =
            switch name {
            case "settings": SettingsPage.text(SettingsTable.reference)
            case "messages": RuleTable.markdown
            default: CommandsPage.text
            }
        let wanted = String(found[..<mark.upperBound]) + generated
        if ProcessInfo.processInfo.environment["MATRIARCH_RECORD"] == "1" {
            return try wanted.write(to: file, atomically: true, encoding: .utf8)
        }
        let isCurrent = found == wanted
        #expect(isCurrent, "run MATRIARCH_RECORD=1 Tests/run.sh pure --filter ManualTests")
    }

    @Test func `the Ansible collection knows each setting`() throws {
        let file = Self.root.appending(path: "examples/ansible/roles/prepare/files/settings.txt")
        let wanted = SettingsTable.reference.map { $0.key + "\n" }.joined()
        if ProcessInfo.processInfo.environment["MATRIARCH_RECORD"] == "1" {
            return try wanted.write(to: file, atomically: true, encoding: .utf8)
        }
        let isCurrent = try text(file) == wanted
        #expect(isCurrent, "run MATRIARCH_RECORD=1 Tests/run.sh pure --filter ManualTests")
    }

    /// Otherwise the simulator would test a copy of what the runtime takes from the machine.
    @Test func `the runtime does not read the machine's world`() throws {
        let all = try files(in: ["Sources/AgentRuntime", "Sources/MatriarchMain"], ending: ".swift")
        #expect(all.count > 40)
        #expect(try all.filter { try text($0).contains(".world") } == [])
    }

    @Test func `each rule's code has one row, and each row a rule`() throws {
        var used: Set<String> = []
        for file in try files(in: ["Sources/HighAvailability"], ending: ".swift") {
            for piece in try text(file).utf8.split(separator: UInt8(ascii: "\"")) where piece.count < 50 {
                let word = String(decoding: piece, as: UTF8.self)
                let parts = word.split(separator: ".", omittingEmptySubsequences: false)
                if parts.count == 2, parts.allSatisfy({ $0.first?.isLowercase == true && $0.allSatisfy(\.isLetter) }) {
                    used.insert(word)
                }
            }
        }
        let listed = RuleTable.rows.flatMap(\.codes)
        #expect(used.symmetricDifference(listed).sorted() == [])
        #expect(listed.count == Set(listed).count)
        #expect(RuleTable.explanation(of: "[lease.deadline]")?.hasPrefix("lease.deadline: The store") == true)
        #expect(RuleTable.explanation(of: "pg1") == nil)
    }

    @Test(arguments: [
        ("ZooKeeperStore", "zookeeper"), ("EtcdStore", "etcd3"), ("ConsulStore", "consul"),
        ("EmbeddedStore", "embedded"), ("WALArchive", "wal_archive"),
    ])
    func `each key of a plugin has a row, and each row a key`(plugin: String, section: String) throws {
        // Keys are the first arguments of a reader's methods, or stand in lists, or in the embedded store's switch.
        let methods = "string|requiredString|secret|choice|bool|int|duration|stringList|lines|list|map|stringMap|node"
        var patterns = [
            #"(?:reader|section)\.(?:\#(methods)|reader|allow)\(\s*(?:for: )?(?:"\w+",?\s*)+"#,
            #"(?:let places =|let targets =|targets \+) \[[^\]]+\]"#,
        ]
        if section == "embedded" { patterns.append(#"case "\w+":"#) }
        let pattern = try NSRegularExpression(pattern: patterns.joined(separator: "|"))
        var used: Set<String> = []
        for file in try files(in: ["Plugins/\(plugin)"], ending: ".swift") {
            let source = try text(file)
            guard source.contains("ConfigurationReader") || source.contains(": StoreFactory") else { continue }
            for match in pattern.matches(in: source, range: NSRange(source.startIndex..., in: source)) {
                let range = try #require(Range(match.range, in: source))
                let pieces = String(source[range]).components(separatedBy: "\"")
                for place in stride(from: 1, to: pieces.count, by: 2) { used.insert(pieces[place]) }
            }
        }
        let names: [String] = SettingsTable.reference.flatMap { [$0.key] + $0.formerNames }
        let own = names.filter { $0.hasPrefix("\(section).") || $0.hasPrefix("bootstrap.\(section).") }
        let listed: [String] = own.compactMap { $0.components(separatedBy: ".").last }
        #expect(used.symmetricDifference(listed).sorted() == [])
        #expect(names.count == Set(names).count)
    }

    @Test func `no link is dead`() throws {
        let top = ["README.md", "SECURITY.md", "CHANGELOG.md", "CONTRIBUTING.md"].map { Self.root.appending(path: $0) }
        for page in top + (try files(in: ["docs", "Sources", "Plugins", "Tests", "examples"], ending: ".md")) {
            for rest in try text(page).components(separatedBy: "](").dropFirst() where !rest.hasPrefix("http") {
                let link = rest.prefix { $0 != ")" }.split(separator: "#", omittingEmptySubsequences: false)
                let target =
                    link[0].isEmpty ? page : page.deletingLastPathComponent().appending(path: link[0]).standardized
                try #require(FileManager.default.fileExists(atPath: target.path), "\(page.lastPathComponent): \(link)")
                guard link.count > 1 else { continue }
                let anchors = try text(target).split(separator: "\n").filter { $0.hasPrefix("#") }.map { heading in
                    heading.lowercased().filter { $0.isLetter || $0.isNumber || " _-".contains($0) }
                        .split(separator: " ").joined(separator: "-")
                }
                #expect(anchors.contains(String(link[1])), "\(page.lastPathComponent): \(link)")
            }
        }
    }
}
