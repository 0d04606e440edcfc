import Testing

@testable import PostgresControl

struct ArchiveCallTests {
    @Test(arguments: [
        ("/no such/data/pg_wal/X", "pg_wal/X"), ("/no such/data.matriarch/X", "../data.matriarch/X"),
        ("/state/X", "../../state/X"),
    ])
    func `the path is relative to the data directory`(path: String, expected: String) {
        #expect(
            ArchiveCall.line("cp %f %p", file: "X", path: path, dataDirectory: "/no such/data/") == "cp X \(expected)")
    }

    @Test(arguments: [("data", "disk/deep/data"), ("disk/deep/data", "data")])
    func `behind a symbolic link, the kernel and a program that joins the texts find the same file`(
        link: String, real: String
    ) throws {
        let top = Files.resolved(try Files.temporaryDirectory("matriarch-call"))
        defer { try? Files.removeTree(top) }
        for name in ["disk", "disk/deep", real] { try Files.makeDirectory("\(top)/\(name)", mode: 0o700) }
        try Files.link("\(top)/\(link)", to: "\(top)/\(real)")
        let path = ArchiveCall.relative(top + "/X", to: "\(top)/\(link)")
        for directory in [link, real] {
            let joined = "\(top)/\(directory)/\(path)"
            let shortened = joined.split(separator: "/").reduce([Substring]()) {
                $1 == ".." ? $0.dropLast() : $0 + [$1]
            }
            #expect(Files.resolved(joined) == top + "/X")
            #expect("/" + shortened.joined(separator: "/") == top + "/X")
        }
    }
}
