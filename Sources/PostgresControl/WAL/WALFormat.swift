/// Tells the WAL that this release can interpret from that of a newer PostgreSQL.
enum WALFormat {
    /// `XLOG_PAGE_MAGIC` of PostgreSQL 13 to 19.
    static let known: Set<UInt16> = [0xD106, 0xD10D, 0xD110, 0xD113, 0xD116, 0xD118, 0xD122]

    /// Whether a segment that begins with these bytes has another format. One that was never written has none.
    static func isUnknown(_ bytes: [UInt8]) -> Bool {
        guard bytes.count >= 2 else { return false }
        let magic = UInt16(bytes[0]) | UInt16(bytes[1]) << 8
        return magic != 0 && !known.contains(magic)
    }

    /// Blocks.
    static func isUnknown(file: String) -> Bool { isUnknown(Files.read(file, at: 0, count: 2) ?? []) }

    /// Whether any segment in a directory has another format. Blocks.
    static func isUnknown(in directory: String) -> Bool {
        ((try? Files.list(directory)) ?? []).contains {
            $0.count == 24 && $0.allSatisfy(\.isHexDigit) && isUnknown(file: "\(directory)/\($0)")
        }
    }

    static let complaint = "the WAL is damaged, or has a format that this release does not know"
}
