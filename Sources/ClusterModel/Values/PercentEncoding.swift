/// The `%xx` escapes of URLs.
///
/// Foundation's `URLComponents` leaves a whole text undecoded if one escape is invalid, and drops a value that is not UTF-8.
public enum PercentEncoding {
    /// Escapes every byte but the ASCII characters that `isKept` accepts.
    public static func encode(_ bytes: some Sequence<UInt8>, uppercase: Bool = false, keeping isKept: (UInt8) -> Bool)
        -> String
    {
        bytes.map { isKept($0) ? String(Unicode.Scalar($0)) : "%" + Hexadecimal.text([$0], uppercase: uppercase) }
            .joined()
    }

    /// Decodes a part of a URL, such as its password; nil if an escape is invalid.
    public static func decode(_ text: some StringProtocol) -> String? {
        let (plain, isValid) = unescape(Array(text.utf8))
        return isValid ? plain : nil
    }

    /// Decodes a name or a value of a query, where `+` is a space. Invalid escapes stay unchanged.
    public static func decodeQuery(_ text: some StringProtocol) -> String {
        unescape(text.utf8.map { $0 == UInt8(ascii: "+") ? UInt8(ascii: " ") : $0 }).plain
    }

    private static func unescape(_ text: [UInt8]) -> (plain: String, isValid: Bool) {
        var bytes: [UInt8] = []
        var isValid = true
        var rest = text[...]
        while let byte = rest.popFirst() {
            if byte == UInt8(ascii: "%"), let value = Hexadecimal.byte(rest.prefix(2)) {
                bytes.append(value)
                rest = rest.dropFirst(2)
            } else {
                bytes.append(byte)
                if byte == UInt8(ascii: "%") { isValid = false }
            }
        }
        return (String(decoding: bytes, as: UTF8.self), isValid)
    }
}
