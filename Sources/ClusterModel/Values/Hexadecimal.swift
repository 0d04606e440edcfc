/// Hexadecimal digits in texts from other programs. Swift's own integer parser would also accept a sign.
public enum Hexadecimal {
    /// Whether a byte is one of `0-9a-fA-F`.
    public static func isDigit(_ byte: UInt8) -> Bool {
        (48...57).contains(byte) || (UInt8(ascii: "a")...UInt8(ascii: "f")).contains(byte | 0x20)
    }

    /// The byte that two digits represent; nil if they are not hexadecimal.
    public static func byte(_ digits: some Collection<UInt8>) -> UInt8? {
        guard digits.count == 2, digits.allSatisfy(isDigit) else { return nil }
        return UInt8(String(decoding: Array(digits), as: UTF8.self), radix: 16)
    }

    /// The number that up to eight digits represent; nil for any other text.
    public static func number(_ digits: some StringProtocol) -> UInt32? {
        guard !digits.isEmpty, digits.utf8.allSatisfy(isDigit) else { return nil }
        return UInt32(digits, radix: 16)
    }
}
