import ClusterModel
import PostgresControl

/// The file to which PostgreSQL's logging collector has last written.
struct CollectorFile {
    /// The values of `log_destination`, the easiest to read first.
    enum Format: String, CaseIterable {
        case stderr, jsonlog, csvlog
    }

    let path: String
    let format: Format

    /// Nil if the last server had no collector. Blocks.
    init?(dataDirectory: String) {
        let lines = (try? Files.readText(dataDirectory + "/current_logfiles"))?.split(separator: "\n") ?? []
        for format in Format.allCases {
            guard let line = lines.first(where: { $0.hasPrefix(format.rawValue + " ") }) else { continue }
            let name = line.dropFirst(format.rawValue.count + 1)
            self.path = name.hasPrefix("/") ? String(name) : "\(dataDirectory)/\(name)"
            self.format = format
            return
        }
        return nil
    }

    /// The lines after an offset, in the format of `stderr`. Blocks.
    func lines(from offset: Int) -> [Substring] { Self.lines(in: LogTail.text(path, from: offset), format) }

    /// The text may begin in the middle of an entry.
    static func lines(in text: String, _ format: Format) -> [Substring] {
        switch format {
        case .stderr: text.split(separator: "\n")
        case .jsonlog: text.split(separator: "\n").flatMap(lines(ofJSON:))
        case .csvlog: records(in: text).flatMap(lines(ofCSV:))
        }
    }

    private static func lines(ofJSON line: Substring) -> [Substring] {
        guard let entry = try? JSONValue.parse(String(line)), let severity = entry["error_severity"]?.string else {
            return []
        }
        return lines(severity, entry["message"]?.string ?? "", hint: entry["hint"]?.string ?? "")
    }

    /// These columns are the same in all versions.
    private static func lines(ofCSV record: [String]) -> [Substring] {
        record.count > 15 ? lines(record[11], record[13], hint: record[15]) : []
    }

    private static func lines(_ severity: String, _ message: String, hint: String) -> [Substring] {
        ("\(severity):  \(message)" + (hint.isEmpty ? "" : "\nHINT:  \(hint)")).split(separator: "\n")
    }

    /// The fields of each record, from the first line on that begins with a date.
    private static func records(in text: String) -> [[String]] {
        guard let first = text.firstMatch(of: /(?m)^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d{3} [^ ,]+,/) else { return [] }
        var records: [[String]] = []
        var fields = [""]
        var isQuoted = false
        var previous: Unicode.Scalar?
        for scalar in text[first.range.lowerBound...].unicodeScalars {
            switch scalar {
            case "\"":
                // Two quotes in a quoted field stand for one.
                if !isQuoted, previous == "\"" { fields[fields.count - 1].unicodeScalars.append(scalar) }
                isQuoted.toggle()
            case "," where !isQuoted: fields.append("")
            case "\n" where !isQuoted:
                records.append(fields)
                fields = [""]
            default: fields[fields.count - 1].unicodeScalars.append(scalar)
            }
            previous = scalar
        }
        return records
    }
}
