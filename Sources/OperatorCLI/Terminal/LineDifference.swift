/// The difference between two texts, line by line, as `diff -u` shows it without the file names.
enum LineDifference {
    /// Changed lines with three unchanged ones around them; empty when the texts are the same.
    static func unified(_ old: String, _ new: String, context: Int = 3) -> [String] {
        let old = lines(old)
        let new = lines(new)
        let (removed, inserted) = edits(old, new)
        // Both texts side by side: removed lines come before added ones.
        var lines: [(mark: Character, text: String)] = []
        var left = 0
        var right = 0
        while left < old.count || right < new.count {
            if left < old.count, removed.contains(left) {
                lines.append(("-", old[left]))
                left += 1
            } else if right < new.count, inserted.contains(right) {
                lines.append(("+", new[right]))
                right += 1
            } else {
                lines.append((" ", old[left]))
                left += 1
                right += 1
            }
        }
        var shown: Set<Int> = []
        for index in lines.indices where lines[index].mark != " " {
            for near in max(0, index - context)...min(lines.count - 1, index + context) { shown.insert(near) }
        }
        var output: [String] = []
        var last: Int?
        for index in lines.indices where shown.contains(index) {
            if let last, index > last + 1 { output.append("...") }
            output.append("\(lines[index].mark)\(lines[index].text)")
            last = index
        }
        return output
    }

    /// The numbers of the lines that differ.
    private static func edits(_ old: [String], _ new: [String]) -> (removed: Set<Int>, inserted: Set<Int>) {
        // The search takes the square of the number of edits, so it gets only the lines that are in both texts.
        let common = Set(old).intersection(new)
        let left = old.indices.filter { common.contains(old[$0]) }
        let right = new.indices.filter { common.contains(new[$0]) }
        var removed = Set(old.indices).subtracting(left)
        var inserted = Set(new.indices).subtracting(right)
        for edit in right.map({ new[$0] }).difference(from: left.map { old[$0] }) {
            switch edit {
            case .remove(let offset, _, _): removed.insert(left[offset])
            case .insert(let offset, _, _): inserted.insert(right[offset])
            }
        }
        return (removed, inserted)
    }

    private static func lines(_ text: String) -> [String] {
        var lines = text.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
        // The text after the last line break is not a line.
        if lines.last == "" { lines.removeLast() }
        return lines
    }
}
