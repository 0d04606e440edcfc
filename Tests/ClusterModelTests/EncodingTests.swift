import ClusterModel
import Testing

@Suite struct EncodingTests {
    @Test(
        arguments: [
            ("a+b%2B%c3%A9", "a+b+é", "a b+é"), ("%2541", "%41", "%41"), ("%ff", "\u{FFFD}", "\u{FFFD}"),
            ("%41%zz", nil, "A%zz"), ("%+1", nil, "% 1"), ("%4", nil, "%4"), ("%", nil, "%"),
        ] as [(String, String?, String)])
    func `only a query has spaces as plus signs, and tolerates invalid escapes`(
        text: String, part: String?, query: String
    ) {
        #expect(PercentEncoding.decode(text) == part)
        #expect(PercentEncoding.decodeQuery(text) == query)
    }

    @Test func `bytes are written with two digits each`() {
        #expect(PercentEncoding.encode("a\né".utf8, uppercase: true) { $0 == 97 } == "a%0A%C3%A9")
        #expect(Hexadecimal.text([0, 10, 255]) == "000aff")
        #expect(Hexadecimal.bytes("000aFF") == [0, 10, 255])
        for wrong in ["0", "0g", "+1", "é"] { #expect(Hexadecimal.bytes(wrong) == nil) }
    }
}
