import ChildProcesses
package import ClusterModel
import Glibc
import HighAvailability
import PluginInterfaces

/// The page's question what would happen if a member's host were lost.
///
/// The agent writes the cluster's state to a file and runs `matriarch what-if --picture` on it. The simulation has a process
/// of its own, so that neither its work nor a fault in it can make the lease expire.
extension PageDocuments {
    /// - Parameter save: writes the file and returns its path.
    package func whatIf(losing member: String, save: (JSONValue) async throws -> String) async -> JSONObject {
        let report = await report()
        guard report.member(member) != nil else { return ["error": "the cluster has no such member"] }
        guard report.members.count <= LivePicture.mostMembers else {
            return ["error": "the cluster has too many members to simulate"]
        }
        let question: JSONValue = [
            "members": .array(report.members.map { .object($0.json) }), "pause": .bool(report.isPaused),
            "statuses": .array(report.members.map { $0.status.map { .object($0.json) } ?? .null }),
            "config": view.configuration.map(JSONValue.object) ?? .null, "history": view.history?.storedValue() ?? [],
            "x_matriarch": [
                "awaited": report.awaited?.json ?? .null, "sync": report.sync?.storedValue() ?? .null,
                "migration": report.migration.map { .string($0.rawValue) } ?? .null,
            ],
        ]
        do {
            return await Self.simulate(losing: member, in: try await save(question))
        } catch {
            return ["error": .string("\(error)")]
        }
    }

    private static func simulate(losing member: String, in file: String) async -> JSONObject {
        let arguments = ["what-if", "--picture=\(file)", "--format=json", "--lose=\(member)"]
        let command = PluginCommand("nice", ["-n", "19", "/proc/\(getpid())/exe"] + arguments, deadline: .seconds(30))
        let (end, output) = await ChildProcess.runCollecting(command, only: .standardOutput)
        return (try? JSONValue.parse(output))?.object ?? ["error": .string("the simulation \(end.explanation)")]
    }
}

extension LivePicture {
    /// From the file that `PageDocuments.whatIf` has written.
    package init?(question: JSONValue) {
        guard var report = ClusterReport(question), let configuration = question["config"]?.object else { return nil }
        for (index, status) in zip(report.members.indices, question["statuses"]?.array ?? []) {
            let name = report.members[index].name
            report.members[index].status = status.object.map { MemberReport($0, name: name) }
        }
        let history = TimelineHistory.read(Array((question["history"] ?? []).serialized().utf8)).history
        self.init(report, configuration: configuration, history: history)
    }
}
