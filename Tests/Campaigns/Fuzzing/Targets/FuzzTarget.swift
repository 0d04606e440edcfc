/// A property that an input has broken: what was expected, and what was found instead.
struct FuzzFinding: Error, CustomStringConvertible {
    var description: String

    init(_ description: String) {
        self.description = description
    }
}

/// A group of decoders that is fed with arbitrary bytes.
///
/// They may refuse any input, but no input may stop the process or break their properties.
public struct FuzzTarget: Sendable {
    public var name: String
    /// What the target decodes, for `--list`.
    public var reads: String
    /// Longest input that libFuzzer makes.
    public var maximumLength: Int
    let body: @Sendable ([UInt8]) throws -> Void

    init(
        _ name: String, reads: String, maximumLength: Int = 2048, _ body: @escaping @Sendable ([UInt8]) throws -> Void
    ) {
        self.name = name
        self.reads = reads
        self.maximumLength = maximumLength
        self.body = body
    }

    /// Runs an input. Returns the property that it broke, or nil.
    public func run(_ bytes: [UInt8]) -> String? {
        do {
            try body(bytes)
            return nil
        } catch {
            return "\(error)"
        }
    }

    /// What each target takes for texts that are made to be slow.
    public static func measureGrowth(_ say: (String) -> Void) { GrowthPattern.measureAll(say) }

    public static func named(_ name: String) -> FuzzTarget? { all.first { $0.name == name } }
}

/// States what must hold.
func require(_ holds: Bool, _ what: @autoclosure () -> String) throws {
    if !holds { throw FuzzFinding(what()) }
}
