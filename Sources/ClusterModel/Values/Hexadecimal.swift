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

    /// The bytes that pairs of digits represent; nil for any other text.
    public static func bytes(_ text: some StringProtocol) -> [UInt8]? {
        let digits = Array(text.utf8)
        let bytes = stride(from: 0, to: digits.count - 1, by: 2).compactMap { byte(digits[$0..<$0 + 2]) }
        return 2 * bytes.count == digits.count ? bytes : nil
    }

    /// Two digits for each byte.
    public static func text(_ bytes: [UInt8], uppercase: Bool = false) -> String {
        bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16, uppercase: uppercase) }.joined()
    }

    /// The number that up to eight digits represent; nil for any other text.
    public static func number(_ digits: some StringProtocol) -> UInt32? {
        guard !digits.isEmpty, digits.utf8.allSatisfy(isDigit) else { return nil }
        return UInt32(digits, radix: 16)
    }
}
