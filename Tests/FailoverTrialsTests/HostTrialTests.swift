import Glibc
import PostgresControl
import Testing

@testable import FailoverTrials

struct HostTrialTests {
    @Test(
        arguments: [
            ("cp %p /wal/%f", ["cp"]),
            ("test ! -f /wal/%f && gzip < %p > /wal/%f", ["gzip"]),
            ("TZ=UTC '/opt/my tools/push' %p | logger -t wal", ["/opt/my tools/push", "logger"]),
            ("envdir /etc/wal-g wal-g wal-push %p", ["envdir"]),
            // What only a shell can judge.
            ("cd /opt && ./push %p", []),
            ("PATH=/opt/bin push %p", []),
            ("push %p || true", []),
            ("$HOME/push %p", []),
            ("~/push %p", []),
            ("if true; then push %p; fi", []),
            (". /etc/profile && push %p", []),
            ("'unclosed", []),
            ("", []),
        ] as [(String, [String])])
    func programsOfAShellLine(line: String, programs: [String]) {
        #expect(ShellLine.programs(in: line) == programs)
    }

    @Test(
        arguments: [
            ("test ! -f /old/%f && /bin/cp %p /wal/%f", ["/wal"]), ("gunzip < '/my wal/%f.gz' > %p", ["/my wal"]),
            ("mkdir -p /wal && cp %p /wal/%f", []), ("ssh host cp %p /wal/%f", []), ("cp /wal/*/%f %p", []),
            ("cp /old/%f %p || cp /wal/%f %p", []),
        ] as [(String, [String])])
    func directoriesOfAShellLine(line: String, directories: [String]) {
        #expect(ShellLine.directories(in: line) == directories)
    }

    private static func withFile(_ text: String, mode: UInt32, _ body: (String) -> Void) throws {
        let directory = try Files.temporaryDirectory("trial-test")
        defer { try? Files.removeTree(directory) }
        try Files.replace(directory + "/file.so", with: Array(text.utf8), mode: mode)
        body(directory)
    }

    @Test(
        arguments: [
            ("#!/bin/sh\nexit 1\n", 0o700, nil),
            ("#! /usr/bin/env sh\n", 0o700, nil),
            ("#!/usr/bin/env -S no-such-python -u\n", 0o700, nil),
            ("#!/bin/sh\n", 0o600, "is not executable"),
            ("#!/bin/sh\r\n", 0o700, "carriage return"),
            ("#!/no/such/python\n", 0o700, "/no/such/python: no such file"),
            ("#!/usr/bin/env no-such-python\n", 0o700, "no-such-python: not found in PATH"),
        ] as [(String, UInt32, String?)])
    func aScriptIsCheckedWithItsInterpreter(text: String, mode: UInt32, obstacle: String?) throws {
        try Self.withFile(text, mode: mode) { directory in
            for found in [Executable(directory + "/file.so"), Executable("./file.so", in: directory)] {
                #expect(obstacle.map { found.obstacle?.contains($0) == true } ?? (found.obstacle == nil), "\(found)")
            }
        }
    }

    @Test func textWithoutAnInterpreterIsToldFromAProgram() throws {
        try Self.withFile("exit 0\n", mode: 0o700) { #expect(Executable($0 + "/file.so").isPlainText) }
        #expect(!Executable("sh").isPlainText)
    }

    @Test func aLibraryIsSoughtAsPostgreSQLDoes() throws {
        try Self.withFile("", mode: 0o600) { directory in
            for path in [
                LibraryPath(own: directory, path: "$libdir"), LibraryPath(own: "/", path: "$libdir:\(directory)"),
            ] {
                #expect(
                    ["file", "file.so", "$libdir/file", directory + "/file", "own/other"].filter(path.lacks).isEmpty)
                #expect(["other", "$libdir/other", directory + "/other"].allSatisfy(path.lacks))
            }
        }
    }

    @Test(
        arguments: [
            (["pgoutput, test_decoding"], ["feed"]), (["pgoutput,wal2json"], []), ([#""wal2json" , pgoutput"#], []),
            (["pgoutput", "wal2json"], []), (["pgoutput, WAL2JSON, $libdir/wal2json"], ["feed"]),
            ([""], ["audit", "feed"]),
            // `ALTER SYSTEM` makes one name of a list in one pair of quotes.
            ([#""pgoutput, wal2json""#], ["audit", "feed"]),
        ] as [([String], [String])])
    func eachSlotWhosePluginIsNotListedIsReported(lists: [String], slots: [String]) {
        let found = TrialSubject.refusals(of: ["feed": "wal2json", "audit": "pgoutput"], by: lists)
        #expect(found.count == slots.count)
        #expect(zip(found, slots).allSatisfy { "\($0)".contains("slot \($1) would fail") })
    }

    @Test(
        arguments: [
            ("# HOSTNAME CERTIFICATE KEY\n \n", nil), ("include_dir hosts.d\n", []),
            (
                "* a.crt a.key # all\nx.example, y.example\t\"/my tls/b.crt\" b.key ca.crt\n",
                ["/my tls/b.crt", "a.crt"]
            ),
        ] as [(String, [String]?)])
    func certificatesOfTheHostsFile(text: String, certificates: [String]?) {
        #expect(TrialSubject.certificates(ofHosts: text) == certificates)
    }

    @Test func aReasonIsTheSameOnEachMember() {
        let attempt = #"connection to server at "10.0.0.1", port 5432 failed: FATAL:  password authentication failed"#
        let route = "PostgreSQL at 10.0.0.1:5432: \(attempt) \(attempt)"
        let error = PostgresError(.notAuthorized, "\(route) (SQLSTATE 28P01); \(route)")
        #expect(error.reason == "password authentication failed")
    }
}
