/// The text of a file that a person has written, in whatever form the editor has saved it.
public enum FileText {
    /// Reads UTF-8, with or without a byte-order mark, and UTF-16 with one.
    ///
    /// Refuses everything else and names the place, because a guess could change the text: the byte 0xFC is another
    /// letter in each encoding.
    public static func decode(_ bytes: [UInt8], source: String) throws(ConfigurationComplaints) -> String {
        let text: String
        if bytes.starts(with: [0xFF, 0xFE]) || bytes.starts(with: [0xFE, 0xFF]) {
            text = try utf16(bytes, source)
        } else {
            let body = bytes.starts(with: [0xEF, 0xBB, 0xBF]) ? bytes[3...] : bytes[...]
            guard let decoded = String(validating: body, as: UTF8.self) else { throw notUTF8(body, source) }
            text = decoded
        }
        // libpq and other C code would ignore the rest. UTF-16 without its mark has one in each letter.
        if text.utf8.contains(0) {
            let mark = place(after: text.unicodeScalars.prefix { $0 != "\0" }, source)
            throw complaint(mark, "contains a NUL character; save the file as UTF-8")
        }
        return text
    }

    private static func utf16(_ bytes: [UInt8], _ source: String) throws(ConfigurationComplaints) -> String {
        let isLittle = bytes[0] == 0xFF
        let units = stride(from: 2, to: bytes.count - 1, by: 2).map { index in
            let first = UInt16(bytes[index])
            let second = UInt16(bytes[index + 1])
            return isLittle ? second << 8 | first : first << 8 | second
        }
        if bytes.count.isMultiple(of: 2), let text = String(validating: units, as: UTF16.self) { return text }
        throw complaint(
            place(after: validStart(of: units, in: UTF16.self), source),
            "begins like UTF-16, but is not; save it as UTF-8")
    }

    private static func notUTF8(_ bytes: ArraySlice<UInt8>, _ source: String) -> ConfigurationComplaints {
        let good = validStart(of: bytes, in: UTF8.self)
        let byte = bytes.dropFirst(String(good).utf8.count).first.map {
            ", but has the byte 0x\(String($0, radix: 16, uppercase: true))"
        }
        return complaint(
            place(after: good, source),
            "is not UTF-8\(byte ?? ""); save the file as UTF-8, or convert it: iconv -f WINDOWS-1252 -t UTF-8")
    }

    /// The text before the first error in the encoding.
    private static func validStart<Codec: UnicodeCodec>(
        of units: some Sequence<Codec.CodeUnit>, in _: Codec.Type
    ) -> String.UnicodeScalarView {
        var decoder = Codec()
        var iterator = units.makeIterator()
        var text = String.UnicodeScalarView()
        while case .scalarValue(let scalar) = decoder.decode(&iterator) { text.append(scalar) }
        return text
    }

    /// The place behind a text, counted as in the complaints about YAML.
    private static func place(
        after text: some BidirectionalCollection<Unicode.Scalar>, _ source: String
    ) -> SourceMark {
        let lastLine = text.reversed().prefix { $0 != "\n" && $0 != "\r" }
        // CR and LF together are one `Character`.
        let breaks = String(String.UnicodeScalarView(text)).count { ["\n", "\r", "\r\n"].contains($0) }
        return SourceMark(source: source, line: breaks + 1, column: lastLine.count + 1)
    }

    private static func complaint(_ mark: SourceMark, _ message: String) -> ConfigurationComplaints {
        ConfigurationComplaints(ConfigurationComplaint(at: mark, path: "", message))
    }
}
