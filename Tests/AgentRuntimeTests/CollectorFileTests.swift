import Testing

@testable import AgentRuntime

struct CollectorFileTests {
    private let expected: [Substring] = [
        #"LOG:  invalid line "a,b""#, "of the file", "FATAL:  could not load pg_hba.conf", "HINT:  Correct it.",
    ]

    @Test func `csvlog is read from the first whole entry on`() {
        let text = #"""
            a query",,,,"psql","client backend",,0
            2026-01-31 03:00:00.001 UTC,,,7,,6a.7,1,,2026-01-31 03:00:00 UTC,,0,LOG,F0000,"invalid line ""a,b""
            of the file",,,,,"line 4",,,,"","postmaster",,0
            2026-01-31 03:00:00.002 UTC,,,7,,6a.7,2,,2026-01-31 03:00:00 UTC,,0,FATAL,XX000,"could not load pg_hba.conf",,"Correct it.",,,,,,,"","postmaster",,0

            """#
        #expect(CollectorFile.lines(in: text, .csvlog) == expected)
    }

    @Test func `so is jsonlog`() {
        let text = #"""
            a query"}
            {"pid":7,"error_severity":"LOG","message":"invalid line \"a,b\"\nof the file"}
            {"pid":7,"error_severity":"FATAL","message":"could not load pg_hba.conf","hint":"Correct it."}
            """#
        #expect(CollectorFile.lines(in: text, .jsonlog) == expected)
    }

    @Test func `the hint about the collector is no error`() {
        #expect(LogTail.errors(in: [#"HINT:  Future log output will appear in directory "log"."#]).isEmpty)
    }
}
