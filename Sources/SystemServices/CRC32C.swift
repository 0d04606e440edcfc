/// CRC-32C (Castagnoli), which PostgreSQL uses for its control file, its WAL and the files of a backup.
package struct CRC32C {
    /// Eight tables of 256 entries. Table n has the effect of a byte that n more bytes follow, so that a step takes eight bytes.
    private static let tables: [UInt32] = {
        var tables = (UInt32(0)..<256).map { byte in
            (0..<8).reduce(byte) { (value: UInt32, _) -> UInt32 in
                value & 1 == 1 ? value >> 1 ^ 0x82F6_3B78 : value >> 1
            }
        }
        for index in 0..<0x700 {
            let entry = tables[index]
            tables.append(entry >> 8 ^ tables[Int(entry & 0xFF)])
        }
        return tables
    }()

    /// Of the bytes so far.
    package private(set) var value: UInt32 = 0

    package init() {}

    package static func checksum(_ bytes: some Sequence<UInt8>) -> UInt32 {
        var sum = CRC32C()
        sum.add(ArraySlice(bytes))
        return sum.value
    }

    package mutating func add(_ bytes: ArraySlice<UInt8>) {
        let before = ~value
        value = ~Self.tables.withUnsafeBufferPointer { tables in
            bytes.withUnsafeBytes { Self.advance(before, over: $0, tables) }
        }
    }

    private static func advance(
        _ state: UInt32, over bytes: UnsafeRawBufferPointer, _ tables: UnsafeBufferPointer<UInt32>
    ) -> UInt32 {
        guard let start = bytes.baseAddress, let table = tables.baseAddress else { return state }
        let count = bytes.count
        var state = state
        var place = 0
        while place &+ 8 <= count {
            let low = start.loadUnaligned(fromByteOffset: place, as: UInt32.self).littleEndian ^ state
            let high = start.loadUnaligned(fromByteOffset: place &+ 4, as: UInt32.self).littleEndian
            state = effect(of: low, table + 0x400) ^ effect(of: high, table)
            place &+= 8
        }
        for byte in bytes[place...] { state = state >> 8 ^ table[Int(UInt8(truncatingIfNeeded: state) ^ byte)] }
        return state
    }

    /// - Parameter tables: four of them.
    private static func effect(of word: UInt32, _ tables: UnsafePointer<UInt32>) -> UInt32 {
        let bytes = Int(truncatingIfNeeded: word)
        let first: UInt32 = tables[0x300 | bytes & 0xFF]
        let second: UInt32 = tables[0x200 | bytes &>> 8 & 0xFF]
        let third: UInt32 = tables[0x100 | bytes &>> 16 & 0xFF]
        return first ^ second ^ third ^ tables[bytes &>> 24 & 0xFF]
    }
}
