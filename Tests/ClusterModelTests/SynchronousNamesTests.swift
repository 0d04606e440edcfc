import ClusterModel
import Testing

struct SynchronousNamesTests {
    @Test(arguments: ["NAME", "ANY 1 (NAME)", #"1 ("NAME")"#]) func `the placeholder is known in each form`(
        form: String
    ) {
        let text = form.replacing("NAME", with: SynchronousNames.placeholder)
        #expect(SynchronousNames.isBlocking(text))
        #expect((SynchronousNames(text)?.text == text) == !form.contains("\""))
    }

    @Test(arguments: [
        ("", SynchronousNames.noStandby),
        ("pg2", SynchronousNames(1, of: ["pg2"])),
        ("pg2, pg3", SynchronousNames(1, of: ["pg2", "pg3"])),
        (#"2 ("pg-2",pg3)"#, SynchronousNames(2, of: ["pg-2", "pg3"])),
        ("FIRST 1 (a, b)", SynchronousNames(1, of: ["a", "b"])),
        (#"any 2 ("first", "a ""b""", c)"#, SynchronousNames(2, of: ["first", #"a "b""#, "c"], isQuorum: true)),
    ])
    func `values that PostgreSQL accepts are read`(text: String, names: SynchronousNames) {
        #expect(SynchronousNames(text) == names)
        #expect(SynchronousNames(names.text) == names)
    }

    @Test(arguments: [
        "*", "2 (*)", "2 (a", "a,", ",a", "0 (a)", "ANY 2", "\"a", "a b", "SOME 1 (a)", "1 ()", "(a)", "2 (a) b",
        "1 2 (a)",
    ])
    func `other values are not`(text: String) {
        #expect(SynchronousNames(text) == nil)
    }

    @Test func `names are quoted, and compared without regard to case`() {
        let names = SynchronousNames(1, of: ["any", "Pg\"1", "ÄPFEL"], isQuorum: true)
        #expect(names.text == #"ANY 1 ("Pg""1","any","ÄPFEL")"#)
        #expect(names.folded == ["any", "pg\"1", "ÄpfeL".replacing("L", with: "l")])
        #expect(SynchronousNames.canName("pg-1") && !SynchronousNames.canName("pgä") && !SynchronousNames.canName("*"))
        #expect(!SynchronousNames.canName(String(repeating: "a", count: 64)))
    }
}
