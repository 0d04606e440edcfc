import Glibc

/// Splits a stream of bytes into lines of limited length.
///
/// A line ends with LF, CR (as programs print that show their progress on one line) or both. Invalid UTF-8 becomes
/// U+FFFD. The end of a line that is too long is replaced by an ellipsis.
struct LineSplitter {
    static let defaultLimit = 16_384
    /// How many lines of a piece are returned after the first ones: more than the tail in a message has.
    static let lastLines = 16

    private static let feed = UInt8(ascii: "\n")
    private static let carriageReturn = UInt8(ascii: "\r")

    private let limit: Int
    private var firstLines: Int
    private var line: [UInt8] = []
    private var isCut = false
    private var endedWithReturn = false

    /// - Parameter firstLines: after so many lines, only the last ones of each piece are returned.
    init(limit: Int = LineSplitter.defaultLimit, firstLines: Int = .max) {
        self.limit = max(limit, 1)
        self.firstLines = firstLines
    }

    /// Returns the lines that are complete with these bytes.
    mutating func lines(adding bytes: some Sequence<UInt8>) -> [String] {
        let lines = Array(bytes).withUnsafeBytes { bytes in
            guard firstLines <= 0, let end = Self.endOfSkipped(in: bytes) else { return split(bytes) }
            _ = take()
            endedWithReturn = bytes[end] == Self.carriageReturn
            return split(.init(rebasing: bytes[(end + 1)...]))
        }
        firstLines = max(0, firstLines - lines.count)
        return lines
    }

    private mutating func split(_ bytes: UnsafeRawBufferPointer) -> [String] {
        var lines: [String] = []
        var start = 0
        var feed = -1
        while start < bytes.count {
            if feed < start { feed = Self.index(of: Self.feed, in: bytes[start...]) }
            let end = Self.index(of: Self.carriageReturn, in: bytes[start..<feed])
            let kept = min(end - start, limit - line.count)
            line.append(contentsOf: UnsafeRawBufferPointer(rebasing: bytes[start..<start + kept]))
            if kept < end - start { isCut = true }
            // The LF of a CR LF does not end another line.
            let endsNoLine = end == bytes.count || (endedWithReturn && feed == start)
            if !endsNoLine { lines.append(take()) }
            endedWithReturn = end < feed
            start = end + 1
        }
        return lines
    }

    /// The first place of a byte; the end if there is none.
    private static func index(of byte: UInt8, in bytes: Slice<UnsafeRawBufferPointer>) -> Int {
        guard let base = bytes.base.baseAddress, let found = memchr(base + bytes.startIndex, Int32(byte), bytes.count)
        else { return bytes.endIndex }
        return UnsafeRawPointer(found) - base
    }

    /// The place of the line break before the last lines; nil if there are not so many.
    private static func endOfSkipped(in bytes: UnsafeRawBufferPointer) -> Int? {
        for lineBreak in [feed, carriageReturn] where index(of: lineBreak, in: bytes[...]) < bytes.count {
            var end: Int? = bytes.count
            for _ in 0...lastLines { end = end.flatMap { bytes[..<$0].lastIndex(of: lineBreak) } }
            if let end { return end }
        }
        return nil
    }

    /// The rest at the end of the stream, if the last line has no line break.
    mutating func rest() -> String? {
        line.isEmpty && !isCut ? nil : take()
    }

    private mutating func take() -> String {
        if isCut {
            // Remove a character that the limit has cut in half.
            while let last = line.last, last & 0xC0 == 0x80 { line.removeLast() }
            if let last = line.last, last >= 0xC0 { line.removeLast() }
        }
        var text = String(decoding: line, as: UTF8.self)
        if isCut { text += "…" }
        line.removeAll(keepingCapacity: true)
        isCut = false
        return text
    }
}
