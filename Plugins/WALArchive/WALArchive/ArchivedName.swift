import ClusterModel

/// The name of a file that PostgreSQL archives: a segment, a segment that was cut off by a promotion (`.partial`), the
/// label of a base backup, or the history of a timeline.
struct ArchivedName: Hashable, Sendable {
    enum Kind: Hashable, Sendable {
        case segment, partialSegment, backupLabel, history
    }

    let text: String
    let kind: Kind
    /// Nil if PostgreSQL archives no file with this name.
    init?(_ text: String) {
        let parts = text.split(separator: ".", maxSplits: 1, omittingEmptySubsequences: false)
        guard let digits = parts.first, Self.number(digits.utf8) != nil else { return nil }
        let suffix = parts.count == 2 ? parts[1] : ""
        if digits.utf8.count == 8, suffix == "history" {
            kind = .history
        } else if digits.utf8.count == 24 {
            switch suffix {
            case "" where parts.count == 1: kind = .segment
            case "partial": kind = .partialSegment
            case _ where suffix.utf8.count == 15 && suffix.hasSuffix(".backup"): kind = .backupLabel
            default: return nil
            }
        } else {
            return nil
        }
        self.text = text
    }

    /// The name of a file in the archive, which may be compressed and encrypted.
    init?(file: String) {
        var name = file[...]
        for suffix in [ByteSource.encryptedSuffix, ByteSource.compressedSuffix] where name.hasSuffix(suffix) {
            name.removeLast(suffix.count)
        }
        self.init(String(name))
    }

    /// The last eight digits of a whole segment's file in the directory to which it belongs; nil for other files.
    ///
    /// It makes no string, because an archive may have millions of these.
    static func segmentNumber(ofFile file: String, in directory: String) -> UInt64? {
        let bytes = file.utf8
        let (compressed, encrypted) = (ByteSource.compressedSuffix, ByteSource.encryptedSuffix)
        let hasKnownEnding =
            switch bytes.count - 24 {
            case 0: true
            case 4: file.hasSuffix(compressed) || file.hasSuffix(encrypted)
            case 8: file.hasSuffix(compressed + encrypted)
            default: false
            }
        guard hasKnownEnding, file.hasPrefix(directory) else { return nil }
        return number(bytes.dropFirst(16).prefix(8))
    }

    /// The value of the last 16 digits, as PostgreSQL writes them in names; nil for any other text.
    static func number(_ digits: some Sequence<UInt8>) -> UInt64? {
        var value: UInt64 = 0
        for digit in digits {
            guard (48...57).contains(digit) || (65...70).contains(digit) else { return nil }
            value = value << 4 | UInt64(digit - (digit < 65 ? 48 : 55))
        }
        return value
    }

    /// Whether the file is a whole segment or the beginning of one, as long as a segment.
    var isSegment: Bool { kind == .segment || kind == .partialSegment }

    /// The directory of the archive that has the file: some 256 segments share one, and all histories.
    var directory: String { kind == .history ? "history" : String(text.prefix(16)) }

    /// The segment, or the one whose beginning this is; nil if it is none, or if no segment of this size has such a name.
    func segment(size: UInt64) -> WALSegment? { isSegment ? WALSegment(named: text.prefix(24), size: size) : nil }
}
