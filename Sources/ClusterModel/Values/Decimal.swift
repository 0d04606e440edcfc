/// Decimal digits in texts from other programs. Swift's own integer parser would also accept a sign.
public enum Decimal {
    /// Parses digits; nil for any other text and for numbers that are too large for the type.
    public static func number<Number: FixedWidthInteger>(
        _ digits: some StringProtocol, as type: Number.Type = Int.self
    ) -> Number? {
        guard !digits.isEmpty, digits.utf8.allSatisfy({ (48...57).contains($0) }) else { return nil }
        return Number(digits)
    }
}
