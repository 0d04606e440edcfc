package import ClusterModel
import ConfigurationTree
import Glibc

/// The format of log lines: `log.type`, `log.format` and `log.dateformat`.
///
/// Uses Python's syntax, as Patroni's files do: `%(asctime)s %(levelname)-8s %(message)s`.
package struct LogFormat: Sendable, Equatable {
    /// The fields of a line.
    package enum Field: String, Sendable, CaseIterable {
        case asctime, created, filename, funcName, levelname, levelno, lineno, message, module, msecs, name, pathname
        case process
    }

    /// The values for one line.
    package struct Record: Sendable {
        package var time: WallTime
        package var level: LogSettings.Level
        package var message: String
        package var logger = "matriarch"
        package var file = ""
        package var function = ""
        package var line: UInt = 0
        package var process: Int32 = 0

        package init(time: WallTime, level: LogSettings.Level, message: String) {
            self.time = time
            self.level = level
            self.message = message
        }
    }

    struct Shape: Sendable, Equatable {
        var width = 0
        var isLeft = false
        var hasZeros = false
        /// Maximum number of characters.
        var limit: Int?
    }

    enum Piece: Sendable, Equatable {
        case text(String)
        case field(Field, Shape)
    }

    /// A field of a JSON line.
    struct Member: Sendable, Equatable {
        var key: String
        var field: Field
    }

    private static let untimed: [Piece] = [.field(.levelname, Shape()), .text(": "), .field(.message, Shape())]
    private static let standard: [Piece] = [.field(.asctime, Shape()), .text(" ")] + untimed

    /// The configured format of a line of text; nil means the standard one.
    var pieces: [Piece]?
    var members = [Field.asctime, .levelname, .message].map { Member(key: $0.rawValue, field: $0) }
    /// The `strftime` format; nil means `2026-01-31 12:00:00,123`.
    var dateFormat: String?

    package init() {}

    // MARK: Writing

    /// A line of text, without line break.
    ///
    /// - Parameter isTimedByReader: the reader records the time itself, so the line has it only if the configuration
    ///   asks for it with `format` or `dateformat`.
    package func text(_ record: Record, isTimedByReader: Bool = false) -> String {
        let pieces = pieces ?? (isTimedByReader && dateFormat == nil ? Self.untimed : Self.standard)
        return pieces.map { piece in
            switch piece {
            case .text(let text): text
            case .field(let field, let shape): Self.shaped(Self.plain(value(of: field, record)), shape)
            }
        }.joined()
    }

    /// A line of JSON.
    package func object(_ record: Record) -> JSONObject {
        JSONObject(members.map { (key: $0.key, value: value(of: $0.field, record)) })
    }

    private func value(of field: Field, _ record: Record) -> JSONValue {
        let milliseconds = (record.time.microseconds % 1_000_000) / 1000
        let fileName = record.file.split(separator: "/").last.map(String.init) ?? ""
        return switch field {
        case .asctime: .string(stamp(record.time))
        case .created: .number(Double(record.time.microseconds) / 1_000_000)
        case .filename: .string(fileName)
        case .funcName: .string(record.function)
        case .levelname: .string(record.level.name)
        case .levelno: .integer(Int64(record.level.rawValue))
        case .lineno: .integer(Int64(clamping: record.line))
        case .message: .string(record.message)
        case .module: .string(fileName.split(separator: ".").first.map(String.init) ?? "")
        case .msecs: .integer(milliseconds)
        case .name: .string(record.logger)
        case .pathname: .string(record.file)
        case .process: .integer(Int64(record.process))
        }
    }

    /// Local time.
    private func stamp(_ time: WallTime) -> String {
        if let dateFormat, let text = Self.format(time, dateFormat) { return text }
        let milliseconds = String((time.microseconds % 1_000_000) / 1000)
        return (Self.format(time, "%Y-%m-%d %H:%M:%S") ?? "") + ","
            + String(repeating: "0", count: max(0, 3 - milliseconds.count)) + milliseconds
    }

    private static func format(_ time: WallTime, _ format: String) -> String? {
        var seconds = time_t(time.seconds)
        var parts = tm()
        guard localtime_r(&seconds, &parts) != nil else { return nil }
        var buffer = [CChar](repeating: 0, count: 256)
        let count = strftime(&buffer, buffer.count, format, &parts)
        guard count > 0 else { return nil }
        return String(decoding: buffer[..<count].map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    private static func plain(_ value: JSONValue) -> String { value.string ?? value.serialized() }

    private static func shaped(_ text: String, _ shape: Shape) -> String {
        let text = shape.limit.map { String(text.prefix($0)) } ?? text
        let missing = shape.width - text.count
        guard missing > 0 else { return text }
        if shape.isLeft { return text + String(repeating: " ", count: missing) }
        return String(repeating: shape.hasZeros ? "0" : " ", count: missing) + text
    }

    // MARK: Reading

    /// Reads `format` and `dateformat` of a `log` section, and complains about unknown fields.
    init(_ section: ConfigurationReader) {
        dateFormat = section.stringIfSet("dateformat")
        guard let node = section.node("format") else { return }
        if let text = node.text {
            // As in Python, an empty format means the message alone.
            let (pieces, unknown) = Self.parse(text.isEmpty ? "%(message)s" : text)
            for name in unknown {
                section.warn(
                    "format", "this agent has no log field '\(name.prefix(40))'; it stays empty")
            }
            self.pieces = pieces
            // For JSON, the text only selects the fields.
            let fields = pieces.compactMap { if case .field(let field, _) = $0 { field } else { nil } }
            if !fields.isEmpty { members = fields.map { Member(key: $0.rawValue, field: $0) } }
            return
        }
        guard !node.elements.isEmpty else {
            section.warn("format", "is neither a string nor a list with fields; using the default format")
            return
        }
        members = []
        for element in node.elements {
            let (name, key) =
                element.text.map { ($0, $0) } ?? element.pairs.first.map { ($0.key, $0.value.text ?? $0.key) } ?? (
                    "", ""
                )
            if let field = Field(rawValue: name) {
                members.append(Member(key: key, field: field))
            } else {
                section.warn(
                    "format", "this agent has no log field '\(name.prefix(40))'; it is left out")
            }
        }
    }

    /// The parts of a format, and the names in it that are unknown.
    static func parse(_ text: String) -> (pieces: [Piece], unknown: [String]) {
        var pieces: [Piece] = []
        var unknown: [String] = []
        var plain = ""
        var rest = Substring(text)
        while let character = rest.popFirst() {
            guard character == "%" else {
                plain.append(character)
                continue
            }
            if rest.first == "%" {
                rest.removeFirst()
                plain.append("%")
                continue
            }
            guard rest.first == "(", let end = rest.firstIndex(of: ")") else {
                plain.append("%")
                continue
            }
            let name = String(rest[rest.index(after: rest.startIndex)..<end])
            rest = rest[rest.index(after: end)...]
            let shape = Self.shape(&rest)
            guard let field = Field(rawValue: name) else {
                unknown.append(name)
                continue
            }
            if !plain.isEmpty { pieces.append(.text(plain)) }
            plain = ""
            pieces.append(.field(field, shape))
        }
        if !plain.isEmpty { pieces.append(.text(plain)) }
        return (pieces, unknown)
    }

    /// The text between a name and its type letter, such as `-8`, `03` or `.10`; also drops the letter.
    private static func shape(_ rest: inout Substring) -> Shape {
        var shape = Shape()
        while let flag = rest.first, "-0 +#".contains(flag) {
            if flag == "-" { shape.isLeft = true }
            if flag == "0" { shape.hasZeros = true }
            rest.removeFirst()
        }
        func number() -> Int? {
            let digits = rest.prefix { $0.isASCII && $0.isNumber }
            rest = rest.dropFirst(digits.count)
            // A wider column is a mistake.
            return Int(digits).map { min($0, 1000) }
        }
        shape.width = number() ?? 0
        if rest.first == "." {
            rest.removeFirst()
            shape.limit = number()
        }
        if rest.first?.isLetter == true { rest.removeFirst() }
        return shape
    }
}

extension LogSettings.Level {
    /// The name as it appears in lines.
    package var name: String {
        switch self {
        case .debug: "DEBUG"
        case .info: "INFO"
        case .warning: "WARNING"
        case .error: "ERROR"
        case .critical: "CRITICAL"
        }
    }
}
