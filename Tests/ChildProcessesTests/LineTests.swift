import Testing

@testable import ChildProcesses

struct LineTests {
    @Test(
        "Lines end with LF, CR or both",
        arguments: [
            ("a\nb\n", ["a", "b"]),
            ("a\r\nb\r\n", ["a", "b"]),
            ("10%\r20%\rdone\n", ["10%", "20%", "done"]),
            ("\n\n", ["", ""]),
            ("a\r\r\n", ["a", ""]),
            ("a", []),
        ] as [(String, [String])])
    func ends(_ text: String, _ lines: [String]) {
        var splitter = LineSplitter()
        #expect(splitter.lines(adding: text.utf8) == lines)
        // However the bytes are cut into pieces.
        var byByte = LineSplitter()
        #expect(text.utf8.flatMap { byByte.lines(adding: [$0]) } == lines)
    }

    @Test("An unfinished line counts as a line once the stream has ended")
    func rest() {
        var splitter = LineSplitter()
        #expect(splitter.lines(adding: "a\nb".utf8) == ["a"])
        #expect(splitter.rest() == "b")
        #expect(splitter.rest() == nil)
    }

    @Test("Bytes that are not UTF-8 are repaired")
    func repairs() {
        var splitter = LineSplitter()
        #expect(splitter.lines(adding: [0x61, 0xFF, 0x62, 0x0A]) == ["a\u{FFFD}b"])
    }

    @Test("The length of a line is limited; no character is cut in two")
    func bounded() {
        var splitter = LineSplitter(limit: 4)
        #expect(splitter.lines(adding: "abcdefgh\nij\n".utf8) == ["abcd…", "ij"])
        #expect(splitter.lines(adding: "abcö!\n".utf8) == ["abc…"])
        #expect(splitter.lines(adding: "abö!\n".utf8) == ["ab…"])
        #expect(splitter.lines(adding: "abö\n".utf8) == ["abö"])
    }

    @Test("After the first lines, only the last ones of each piece are returned", arguments: ["\n", "\r", "\r\n"])
    func flood(_ lineBreak: String) {
        let all = (1...1000).map(String.init)
        let text = all.joined(separator: lineBreak)
        var splitter = LineSplitter(firstLines: 200)
        #expect(splitter.lines(adding: text.utf8) == all.dropLast())
        #expect(splitter.lines(adding: text.utf8) == all.dropLast().suffix(LineSplitter.lastLines))
        #expect(splitter.lines(adding: "!\(lineBreak)end".utf8) == ["1000!"])
        #expect(splitter.rest() == "end")
    }

    @Test("The tail keeps the last lines that are not empty")
    func tail() {
        let tail = LineTail(limit: 2)
        #expect(tail.suffix == "")
        for line in ["a", "", "b", "  ", "c"] { tail.add(line) }
        #expect(tail.all == ["b", "c"])
        #expect(tail.suffix == ": b | c")
    }
}
