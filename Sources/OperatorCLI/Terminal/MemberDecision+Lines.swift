import ClusterModel
import ClusterReports

extension MemberDecision {
    /// The decision on one line and its facts below, wrapped to the terminal.
    func lines(nameWidth: Int, width: Int?) -> String {
        let name = member + String(repeating: " ", count: max(0, nameWidth - member.count))
        let mark = weight == "warning" ? "! " : ""
        let when =
            time.microseconds > 0
            ? time.iso8601(fractionDigits: 3, separator: " ", zone: "Z") : at
        let head = "\(when)  \(name)  "
        // A terminal that leaves too little room beside the head gets whole lines.
        let room = width.flatMap { $0 > head.count + 20 ? $0 - head.count : nil } ?? .max
        var lines = TextTable.wrap("\(mark)\(text) [\(rule)]", to: room, after: head)
        for line in factLines {
            lines += TextTable.wrap(line, to: room, after: String(repeating: " ", count: head.count))
        }
        return lines.joined(separator: "\n")
    }

    /// The facts on one line, and then a line for each setting: `work_mem: "4MB" -> "8MB"`.
    private var factLines: [String] {
        var rest = self
        var settings: [String] = []
        for (fact, prefix) in [("changes", ""), ("wanted", "wanted ")] {
            guard let changes = facts[fact]?.object else { continue }
            rest.facts[fact] = nil
            settings += changes.members.map { name, values in
                let sides = ["old", "new"].map { values[$0]?.serialized() ?? "(not set)" }
                return "\(prefix)\(name): \(sides.joined(separator: " -> "))".printable
            }
        }
        return (rest.facts.isEmpty ? [] : [rest.factsText]) + settings
    }
}
