import FoundationEssentials

/// Base64 with the standard alphabet and padding (RFC 4648, section 4).
public enum Base64 {
    /// Encodes bytes.
    public static func encode(_ bytes: some Collection<UInt8>) -> String { Data(bytes).base64EncodedString() }

    /// Decodes a text; nil if it is not Base64.
    public static func decode(_ text: String) -> [UInt8]? {
        guard let data = Data(base64Encoded: text) else { return nil }
        // Foundation accepts misplaced padding, and makes up bytes for `====` or `ab=c`.
        let padding = UInt8(ascii: "=")
        let isPadded = data.base64EncodedString().utf8.elementsEqual(text.utf8) { ($0 == padding) == ($1 == padding) }
        return isPadded ? Array(data) : nil
    }
}
