import AgentConfiguration
import ClusterModel
import ConfigurationTree
import Foundation
import HighAvailability
import PluginInterfaces
import PostgresControl
import Testing

@testable import AgentRuntime

struct StateDirectoryTests {
    /// A directory of a test's own, removed with all that is in it.
    private func withPlace(_ body: (String) throws -> Void) throws {
        let place = NSTemporaryDirectory() + "matriarch-state-\(UInt64.random(in: .min ... .max))"
        try FileManager.default.createDirectory(atPath: place, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: place) }
        try body(place)
    }

    private func mode(_ path: String) -> Int? {
        (try? FileManager.default.attributesOfItem(atPath: path))?[.posixPermissions] as? Int
    }

    @Test func `missing parent directories are created`() throws {
        try withPlace { place in
            let lock = try StateDirectory(path: "\(place)/data/postgresql0.matriarch").open()
            close(lock.descriptor)
            #expect(mode("\(place)/data/postgresql0.matriarch") == 0o700)
        }
    }

    @Test func `only the copies for a rewind or a probe are temporary`() throws {
        try withPlace { place in
            let state = StateDirectory(path: place)
            for name in ["rewind_wal", "unarchived", "diverged", "displaced_logs.all"] {
                try FileManager.default.createDirectory(atPath: "\(place)/\(name)", withIntermediateDirectories: true)
            }
            for name in ["history.probe.17", "rewinding"] { try state.write(name, [1]) }
            #expect(state.temporaryCopies() == ["\(place)/history.probe.17", "\(place)/rewind_wal"])
        }
    }

    @Test func `a saved session tells how it was opened, and one of an earlier release does not`() throws {
        try withPlace { place in
            let state = StateDirectory(path: place)
            let saved = SavedSession(
                resumption: [1, 0xAB], origin: SessionOrigin(name: "pg1", lifetime: .seconds(30)))
            try state.save(saved)
            #expect(state.session() == saved)
            #expect(state.session("session.second") == nil)
            let old =
                "{\"boot\": \"\(StateDirectory.boot)\", \"machine\": \"\(StateDirectory.machine)\", \"session\": \"01ab\"}"
            try old.write(toFile: "\(place)/session", atomically: true, encoding: .utf8)
            #expect(state.session() == SavedSession(resumption: [1, 0xAB], origin: SessionOrigin()))
            let other = old.replacingOccurrences(of: StateDirectory.boot, with: "another boot")
            try other.write(toFile: "\(place)/session", atomically: true, encoding: .utf8)
            #expect(state.session() == nil)
        }
    }

    @Test func `a session is resumed in its own directory, and not in a copy`() throws {
        try withPlace { place in
            let state = StateDirectory(path: place + "/own")
            close(try state.open().descriptor)
            try state.save(SavedSession(resumption: [1], origin: SessionOrigin()))
            try FileManager.default.copyItem(atPath: state.path, toPath: place + "/copy")
            let copy = StateDirectory(path: place + "/copy")
            #expect(try copy.removeForeignSessions() && copy.session() == nil)
            #expect(try !state.removeForeignSessions() && state.session() != nil)
        }
    }

    @Test(arguments: [false, true])
    func `a session that does not name its lock is resumed only beside the guard of its agent`(hasGuard: Bool) throws {
        try withPlace { place in
            let state = StateDirectory(path: place)
            let saved =
                "{\"boot\": \"\(StateDirectory.boot)\", \"machine\": \"\(StateDirectory.machine)\", \"session\": \"01\"}"
            try state.write("session", Array(saved.utf8))
            let lock = open(place + "/guard.lock", O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
            defer { close(lock) }
            if hasGuard { try #require(flock(lock, LOCK_EX) == 0) }
            #expect(try state.removeForeignSessions() == !hasGuard)
            #expect((state.session() != nil) == hasGuard)
        }
    }

    @Test func `a link in place of a file is replaced, not followed`() throws {
        try withPlace { place in
            let other = "\(place)/other"
            try "theirs".write(toFile: other, atomically: true, encoding: .utf8)
            for name in ["record", "record.new"] {
                try FileManager.default.createSymbolicLink(atPath: "\(place)/\(name)", withDestinationPath: other)
            }
            let state = StateDirectory(path: place)
            try state.write("record", Array("ours".utf8))
            #expect(state.read("record") == Array("ours".utf8))
            #expect(mode("\(place)/record") == 0o600)
            #expect(try String(contentsOfFile: other, encoding: .utf8) == "theirs")
        }
    }

    @Test func `an existing temporary file does not matter`() throws {
        try withPlace { place in
            // As in a shared directory: another user's file cannot be removed.
            try FileManager.default.createDirectory(
                atPath: "\(place)/pgpass.new/x", withIntermediateDirectories: true)
            try StateDirectory(path: place).write("pgpass", [65])
            #expect(StateDirectory(path: place).read("pgpass") == [65])
            #expect(try FileManager.default.contentsOfDirectory(atPath: place).count == 2)
        }
    }

    @Test func `other users lose write access to a directory, and a file that they left there is an error`() throws {
        try withPlace { place in
            chmod(place, 0o777)
            let state = StateDirectory(path: place)
            close(try state.open().descriptor)
            #expect(mode(place) == 0o755)
            chmod(place, 0o777)
            try FileManager.default.createSymbolicLink(
                atPath: "\(place)/postgres.log", withDestinationPath: "/etc/passwd")
            let error = #expect(throws: AgentError.self) { try state.open() }
            #expect(error?.description.contains("there is an unexpected postgres.log in it") == true)
        }
    }

    @Test func `the record about old data is read back`() throws {
        try withPlace { place in
            let state = StateDirectory(path: place)
            let version = EntryVersion(created: .max, number: 3)
            try state.save(bootstrap: version)
            #expect(state.bootstrapVersion() == version)
            try state.save(bootstrap: nil)
            #expect(state.bootstrapVersion() == nil)
            let old = OldData(path: "/a b.diverged-1", outside: ["/wal.diverged-1"])
            try state.save([old, OldData(path: "/c.diverged-2")], .replaced)
            #expect(state.oldData(.replaced) == [old, OldData(path: "/c.diverged-2")])
            #expect(state.oldData(.failed) == [])
            // A record that someone else wrote removes nothing.
            try state.write("aside", Array(#"[["/home"], ["/x.diverged-1", "/home"]]"#.utf8))
            #expect(state.oldData(.replaced) == [])
            try state.save(outsidePlaces: ["/wal disk/log"])
            #expect(state.outsidePlaces() == ["/wal disk/log"])
        }
    }

    @Test func `PostgreSQL's log is copied and emptied when it is too large, and the oldest copy is removed`() throws {
        try withPlace { place in
            let log = ServerLog(path: "\(place)/postgres.log", limit: 4, count: 2)
            let file = try #require(fopen(log.path, "a"))
            defer { fclose(file) }
            for text in ["small", "second", "third", "fine"] {
                fputs(text, file)
                fflush(file)
                try log.keepSmall()
            }
            let names = try FileManager.default.contentsOfDirectory(atPath: place).sorted()
            #expect(names == ["postgres.log", "postgres.log.1", "postgres.log.2"])
            let texts = names.map { try? String(contentsOfFile: "\(place)/\($0)", encoding: .utf8) }
            #expect(texts == ["fine", "third", "second"])
            #expect(mode("\(place)/postgres.log.1") == 0o600)

            fputs(" and a flood, its end", file)
            fflush(file)
            try log.keepSmall()
            #expect(try String(contentsOfFile: "\(place)/postgres.log.1", encoding: .utf8) == " its end")
        }
    }

    @Test func `the guard's log is rotated while it is open, and one copy is kept`() throws {
        try withPlace { place in
            let log = ServerLog.ofGuard(in: place)
            let file = try #require(fopen("\(place)/guard.log", "a"))
            defer { fclose(file) }
            let flood = String(repeating: "x", count: log.limit + 1)
            for text in [flood, flood, "later"] {
                fputs(text, file)
                fflush(file)
                try log.keepSmall()
            }
            #expect(
                try FileManager.default.contentsOfDirectory(atPath: place).sorted() == ["guard.log", "guard.log.1"])
            #expect(try String(contentsOfFile: "\(place)/guard.log", encoding: .utf8) == "later")
        }
    }

    @Test func `an agent that cannot write the configured pgpass uses its own`() throws {
        try withPlace { place in
            var settings = Settings(
                scope: "demo", name: "pg1",
                store: StoreSection(name: "embedded", node: .init(.map([]), at: .init(source: "test"))))
            settings.stateDirectory = place
            settings.postgresql.pgpass = "\(place)/pgpass"
            var setup = AgentSetup(
                settings: settings, registry: PluginRegistry(), configurationPath: nil, environment: [:])
            #expect(setup.choosePassfile() == nil && !setup.usesOwnPassfile)
            setup.settings.postgresql.pgpass = "/proc/nothing/pgpass"
            #expect(setup.choosePassfile()?.contains("using \(place)/pgpass instead") == true)
            #expect(setup.usesOwnPassfile)
        }
    }
}
