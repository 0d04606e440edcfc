import PluginInterfaces

/// Reads the regular files of a tar stream as PostgreSQL writes it. Blocks.
struct TarReader {
    /// Returns the next bytes: this many, or fewer at the end.
    typealias Read = (Int) throws(PluginFailure) -> [UInt8]

    private static let block = 512

    /// Of the stream, for messages.
    let name: String
    let read: Read

    /// The path and the size of the next file, whose ``content(_:_:)`` must be read then; nil at the end of the stream.
    func next() throws(PluginFailure) -> (path: [UInt8], size: UInt64)? {
        while true {
            let header = try read(Self.block)
            guard header.contains(where: { $0 != 0 }) else {
                try readEnd()
                return nil
            }
            guard header.count == Self.block, Self.number(header[148..<156]) == Self.checksum(header),
                let size = Self.number(header[124..<136])
            else { throw PluginFailure("\(name) is damaged: it has an invalid tar header") }
            let path = header.prefix(100).prefix { $0 != 0 }
            if header[156] == UInt8(ascii: "0") {
                return (Array(path.starts(with: "./".utf8) ? path.dropFirst(2) : path), size)
            }
            try content(size) { _ in }
        }
    }

    /// Passes the content of a file on in pieces.
    func content(_ size: UInt64, _ take: ([UInt8]) throws(PluginFailure) -> Void) throws(PluginFailure) {
        var left = size
        while left > 0 {
            let count = Int(min(left, UInt64(ByteSource.piece)))
            let padding = -count & (Self.block - 1)
            var piece = try read(count + padding)
            guard piece.count == count + padding else { throw PluginFailure("\(name) is truncated") }
            piece.removeLast(padding)
            try take(piece)
            left -= UInt64(count)
        }
    }

    /// Only at its end does a compressed or encrypted stream prove to be whole.
    private func readEnd() throws(PluginFailure) {
        while case let piece = try read(ByteSource.piece), !piece.isEmpty {
            if piece.contains(where: { $0 != 0 }) {
                throw PluginFailure("\(name) is damaged: it has data after its end")
            }
        }
    }

    /// The field of the checksum itself counts as spaces.
    private static func checksum(_ header: [UInt8]) -> UInt64 {
        let others = header.reduce(0) { $0 &+ Int($1) } - header[148..<156].reduce(0) { $0 + Int($1) }
        return UInt64(others + 8 * 32)
    }

    /// In octal digits, or from 8 GB on in binary after a mark.
    private static func number(_ field: ArraySlice<UInt8>) -> UInt64? {
        if field.first == 0x80 { return field.dropFirst().reduce(0) { $0 << 8 | UInt64($1) } }
        return UInt64(String(decoding: field.prefix { $0 > 32 }, as: UTF8.self), radix: 8)
    }
}
