import Glibc
import Logging
import PluginInterfaces
import TestServers
import Testing

@testable import ChildProcesses

@Suite(.timeLimit(.minutes(5)))
struct ChildProcessTests {
    static let path = ["PATH": "/usr/local/bin:/usr/bin:/bin"]

    private func shell(_ body: String, deadline: Duration? = .seconds(120)) -> PluginCommand {
        PluginCommand("/bin/sh", ["-c", body], deadline: deadline)
    }

    /// Runs a script into its deadline. On a busy machine the script may not get far enough by then, so it is run again
    /// with longer times until `isReady` says that it did.
    private func runIntoDeadline(
        _ body: String, grace: Duration, isReady: ([String]) -> Bool
    ) async throws {
        for factor in [1, 4, 16] {
            let (deadline, grace) = (Duration.milliseconds(700) * factor, grace * factor)
            let lines = Collected<String>()
            let start = ContinuousClock.now
            let end = await ChildProcess.run(shell(body, deadline: deadline), grace: grace) { lines.add($1) }
            #expect(end == .timedOut)
            guard isReady(lines.all) else { continue }
            #expect(ContinuousClock.now - start >= deadline + (lines.all.contains("asked") ? grace : .zero))
            return
        }
        throw Scratch.Trouble("the script never got far enough")
    }

    @Test("The exit status is reported", arguments: [0, 1, 3, 127, 255])
    func exitStatus(_ status: Int32) async {
        #expect(await ChildProcess.run(shell("exit \(status)")) == .exited(status))
    }

    @Test("The signal that ended it is reported")
    func signalled() async {
        #expect(await ChildProcess.run(shell("kill -9 $$")) == .signalled(SIGKILL))
    }

    @Test(.enabled(if: geteuid() == 0, "only root may protect itself"))
    func `a child is not protected from the out-of-memory killer, although the agent is`() async throws {
        func protect(_ score: String) {
            let file = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC)
            _ = write(file, score, score.utf8.count)
            close(file)
        }
        protect("-500")
        defer { protect("0") }
        let body = "until [ \"$(cat /proc/self/oom_score_adj)\" = 0 ]; do sleep 0.02; done"
        #expect(await ChildProcess.run(shell(body)) == .exited(0))
    }

    @Test("A program can read its input, need not, and reads the end without any")
    func input() async {
        let text = String(repeating: "é\n", count: 4096 / 3)
        var command = shell("cat; cat")
        command.input = text
        #expect(await ChildProcess.runCollecting(command) == (.exited(0), text))
        command.arguments = ["-c", "exit 3"]
        #expect(await ChildProcess.run(command) == .exited(3))
        #expect(await ChildProcess.runCollecting(shell("cat; echo end")) == (.exited(0), "end\n"))
        command.input += "more"
        guard case .notStarted = await ChildProcess.run(command) else {
            Issue.record("more than 4096 bytes were accepted")
            return
        }
    }

    @Test("Lines of both streams arrive while it runs")
    func streams() async throws {
        let scratch = try Scratch()
        let lines = Collected<String>()
        let kinds = Collected<StreamKind>()
        let body = """
            echo first; echo second >&2
            while [ ! -e '\(scratch.path)/go' ]; do sleep 0.02; done
            printf 'a\\rb\\r\\nlast'
            """
        async let end = ChildProcess.run(shell(body)) { kind, line in
            lines.add(line)
            kinds.add(kind)
        }
        #expect(await eventually(within: .seconds(60)) { lines.all.count == 2 })
        #expect(Set(lines.all) == ["first", "second"])
        #expect(Set(kinds.all) == [.standardOutput, .standardError])
        try scratch.write("go", "")
        #expect(await end == .exited(0))
        #expect(Array(lines.all.dropFirst(2)) == ["a", "b", "last"])
    }

    @Test("A large output arrives completely before the end is reported")
    func large() async {
        let lines = Collected<Int>()
        let end = await ChildProcess.run(shell("seq 1 200000")) { _, line in lines.add(Int(line) ?? -1) }
        #expect(end == .exited(0))
        #expect(lines.all == Array(1...200_000))
    }

    @Test("Collected output is limited, and can come from one stream only")
    func collecting() async {
        #expect(await ChildProcess.runCollecting(shell("seq 1 3")) == (.exited(0), "1\n2\n3\n"))
        let (end, text) = await ChildProcess.runCollecting(shell("seq 1 100000"), limit: 10)
        #expect(end == .exited(0))
        #expect(text == "1\n2\n3\n4\n5\n")
        let both = shell("echo out; echo err >&2; exit 2")
        #expect(await ChildProcess.runCollecting(both, only: .standardOutput) == (.exited(2), "out\n"))
        #expect(await ChildProcess.runCollecting(both, only: .standardError) == (.exited(2), "err\n"))
    }

    @Test("A deadline ends the whole group, grandchildren included")
    func deadline() async throws {
        let scratch = try Scratch()
        let body = """
            sleep 300 & echo $! > '\(scratch.path)/grandchild'
            (sleep 300 & echo $! > '\(scratch.path)/greatgrandchild'; wait) &
            echo $$ > '\(scratch.path)/child'
            wait
            """
        let names = ["child", "grandchild", "greatgrandchild"]
        try await runIntoDeadline(body, grace: .seconds(5)) { _ in names.allSatisfy(scratch.hasText) }
        for name in names { #expect(!isAlive(scratch.read(name)), "\(name)") }
    }

    @Test("A process that ignores SIGTERM is killed after the grace period, with its children")
    func stubborn() async throws {
        let scratch = try Scratch()
        let body = """
            trap 'echo asked' TERM
            sh -c 'trap "" TERM; echo $$ > "\(scratch.path)/grandchild"; while :; do sleep 1; done' &
            echo $$ > '\(scratch.path)/child'
            while :; do sleep 0.1; done
            """
        try await runIntoDeadline(body, grace: .milliseconds(500)) { lines in
            lines.contains("asked") && scratch.hasText("child") && scratch.hasText("grandchild")
        }
        #expect(!isAlive(scratch.read("child")))
        #expect(!isAlive(scratch.read("grandchild")))
    }

    @Test("A child that ends at SIGTERM does not save a grandchild that ignores it")
    func survivor() async throws {
        let scratch = try Scratch()
        let body = """
            sh -c 'trap "" TERM; echo $$ > "\(scratch.path)/grandchild"; while :; do sleep 1; done' &
            wait
            """
        try await runIntoDeadline(body, grace: .milliseconds(200)) { _ in scratch.hasText("grandchild") }
        #expect(!isAlive(scratch.read("grandchild")))
    }

    @Test("A stopped child is ended as well")
    func suspended() async throws {
        let end = await ChildProcess.run(shell("kill -STOP $$", deadline: .milliseconds(300)))
        #expect(end == .timedOut)
    }

    @Test("Cancelling the task ends the whole group")
    func cancelled() async throws {
        let scratch = try Scratch()
        let task = Task {
            await ChildProcess.run(
                shell("sleep 300 & echo $! > '\(scratch.path)/grandchild'; echo $$ > '\(scratch.path)/child'; wait"))
        }
        #expect(await eventually(within: .seconds(60)) { scratch.read("child")?.isEmpty == false })
        #expect(isAlive(scratch.read("grandchild")))
        task.cancel()
        #expect(await task.value == .cancelled)
        #expect(!isAlive(scratch.read("child")))
        #expect(!isAlive(scratch.read("grandchild")))
    }

    @Test("A task that is already cancelled starts nothing")
    func cancelledBefore() async throws {
        let scratch = try Scratch()
        let gate = Collected<Int>()
        let task = Task {
            _ = await eventually(within: .seconds(60)) { !gate.all.isEmpty || Task.isCancelled }
            return await ChildProcess.run(shell("touch '\(scratch.path)/ran'"))
        }
        task.cancel()
        #expect(await task.value == .cancelled)
        #expect(scratch.read("ran") == nil)
    }

    @Test("Cancelling at any moment of the start ends the child", arguments: 0..<20)
    func cancelledEarly(_ number: Int) async throws {
        let task = Task { await ChildProcess.run(shell("sleep 300")) }
        try await Task.sleep(for: .microseconds(number * 300))
        task.cancel()
        #expect(await task.value == .cancelled)
    }

    @Test("Background processes of a script do not delay its end, and live on")
    func background() async throws {
        let scratch = try Scratch()
        let body = """
            (while [ ! -e '\(scratch.path)/stop' ]; do echo still here; sleep 0.05; done; touch '\(scratch.path)/done') &
            echo $! > '\(scratch.path)/background'
            echo ready
            """
        let lines = Collected<String>()
        #expect(await ChildProcess.run(shell(body)) { lines.add($1) } == .exited(0))
        #expect(lines.all.contains("ready"))
        let count = lines.all.count
        let background = scratch.read("background")
        // Several writes to a pipe whose reader has returned: without a reader they would be fatal.
        try await Task.sleep(for: .milliseconds(300))
        #expect(isAlive(background))
        #expect(lines.all.count == count, "no line after the return")
        try scratch.write("stop", "")
        #expect(await eventually(within: .seconds(60)) { scratch.read("done") != nil && !isAlive(background) })
    }

    @Test(arguments: [
        ("PATRONI_VIP", true), ("KUBERNETES_SERVICE_HOST", true), ("PATRONI_SUPERUSER_PASSWORD_FILE", true),
        ("PATRONI_admin_PASSWORD", false), ("PATRONI_DNS_TOKEN", false), ("MATRIARCH_EVENT_ID", false),
    ])
    func `a variable that is no setting reaches scripts, unless it may be a secret`(name: String, isPassed: Bool) {
        #expect(ChildEnvironment.isOfSite(name) == isPassed)
    }

    @Test("The reason is reported if nothing was started")
    func notStarted() async throws {
        let scratch = try Scratch()
        try scratch.write("plain", "text")
        try scratch.script("nointerpreter", "#!/nonexistent/interpreter\n", shebang: false)
        try scratch.script("noformat", "echo hello", shebang: false)
        let cases = [
            ("matriarch-no-such-program", "matriarch-no-such-program: not found in PATH"),
            ("/nonexistent/program", "/nonexistent/program: no such file"),
            ("./plain", "./plain: is not executable by this user"),
            ("/tmp", "/tmp: is a directory"),
            ("", "the command is empty"),
            ("./nointerpreter", "./nointerpreter: No such file or directory"),
            ("./noformat", "./noformat: Exec format error"),
        ]
        for (executable, why) in cases {
            let end = await ChildProcess.run(PluginCommand(executable, []), workingDirectory: scratch.path)
            guard case .notStarted(let text) = end else {
                Issue.record("\(executable): \(end)")
                continue
            }
            #expect(text.hasPrefix(why), "\(text)")
        }
        let nowhere = await ChildProcess.run(PluginCommand("true", []), workingDirectory: "/nonexistent")
        guard case .notStarted(let text) = nowhere else {
            Issue.record("\(nowhere)")
            return
        }
        #expect(text.contains("/nonexistent"), "\(text)")
        #expect(
            await ChildProcess.run(PluginCommand("true", ["a\0b"]))
                == .notStarted("an argument contains a NUL character"))
    }

    @Test("A name is looked up in PATH, a path is relative to the working directory")
    func lookUp() async throws {
        let scratch = try Scratch()
        try scratch.script("tool", "echo \"$0 in $(pwd)\"")
        let byName = await ChildProcess.runCollecting(
            PluginCommand("tool", []), workingDirectory: "/", environment: ["PATH": "/bin:\(scratch.path)"])
        #expect(byName == (.exited(0), "\(scratch.path)/tool in /\n"))
        let byPath = await ChildProcess.runCollecting(
            PluginCommand("./tool", []), workingDirectory: scratch.path, environment: Self.path)
        #expect(byPath == (.exited(0), "./tool in \(scratch.path)\n"))
        // PATH set for the command counts.
        let own = await ChildProcess.run(
            PluginCommand("tool", [], environment: ["PATH": scratch.path]), environment: Self.path)
        #expect(own == .exited(0))
    }

    @Test("The agent's own variables are not passed on")
    func environment() async throws {
        let base = [
            "PATH": "/usr/bin:/bin", "HOME": "/root", "PATRONI_SUPERUSER_PASSWORD": "x", "MATRIARCH_CONFIG": "x",
            "KUBERNETES_SERVICE_HOST": "x", "NOTIFY_SOCKET": "x", "LISTEN_FDS": "1", "PGHOST": "kept", "1ST": "x",
            "KRB5CCNAME": "FILE:/t",
        ]
        #expect(
            ChildEnvironment.sanitized(base) == [
                "PATH": "/usr/bin:/bin", "HOME": "/root", "PGHOST": "kept", "KRB5CCNAME": "FILE:/t",
            ])
        #expect(ChildEnvironment.inherited()["PATH"] != nil)
        let command = PluginCommand("env", [], environment: ["MATRIARCH_FENCE": "1.2", "PGPASSFILE": "/x"])
        let (_, text) = await ChildProcess.runCollecting(command, environment: base)
        #expect(
            text.split(separator: "\n").sorted() == [
                "HOME=/root", "KRB5CCNAME=FILE:/t", "MATRIARCH_FENCE=1.2", "PATH=/usr/bin:/bin", "PGHOST=kept",
                "PGPASSFILE=/x",
            ])
    }

    @Test("It has no input, three descriptors, its own process group and default signals")
    func surroundings() async throws {
        // The fourth is the directory that ls reads.
        let descriptors = await ChildProcess.runCollecting(
            PluginCommand("ls", ["/proc/self/fd"]), environment: Self.path)
        #expect(descriptors == (.exited(0), "0\n1\n2\n3\n"))
        let (end, text) = await ChildProcess.runCollecting(
            shell("cat; ps -o pgid= -p $$ | tr -d ' '; echo $$"), environment: Self.path)
        #expect(end == .exited(0))
        let lines = text.split(separator: "\n").map(String.init)
        #expect(lines.count == 2)
        #expect(lines.first == lines.last)
        let (_, masks) = await ChildProcess.runCollecting(
            PluginCommand("grep", ["-E", "^Sig(Blk|Ign)", "/proc/self/status"]), environment: Self.path)
        // Above 31 the C library keeps signals for itself.
        for line in masks.split(separator: "\n") {
            let mask = try #require(UInt64(line.dropFirst("SigBlk:\t".count), radix: 16))
            #expect(mask & 0x7FFF_FFFF == 0, "\(line)")
        }
        #expect(masks.split(separator: "\n").count == 2)
    }

    @Test("Arguments arrive unchanged")
    func arguments() async {
        let words = ["", " ", "a b", "$HOME", "'", "\"", "\\", "ä", "--x=y z", "*"]
        let command = PluginCommand("/bin/sh", ["-c", #"for word; do printf '<%s>' "$word"; done"#, "sh"] + words)
        let (_, text) = await ChildProcess.runCollecting(command)
        #expect(text == words.map { "<\($0)>" }.joined())
    }

    @Test("No descriptors or zombies are left behind")
    func leaks() async throws {
        _ = await ChildProcess.run(shell("true"))
        func count() -> Int {
            guard let directory = opendir("/proc/self/fd") else { return -1 }
            defer { closedir(directory) }
            var count = 0
            while readdir(directory) != nil { count += 1 }
            return count
        }
        let before = count()
        let scratch = try Scratch()
        try scratch.script("noformat", "echo hello", shebang: false)
        for number in 0..<300 {
            switch number % 5 {
            case 0: _ = await ChildProcess.run(shell("echo x; exit 1"))
            case 1: _ = await ChildProcess.run(shell("sleep 300", deadline: .milliseconds(10)))
            case 2: _ = await ChildProcess.run(PluginCommand("/nonexistent", []))
            case 3: _ = await ChildProcess.run(PluginCommand("\(scratch.path)/noformat", []))
            default: _ = await ChildProcess.run(PluginCommand("true", []), workingDirectory: "/nonexistent")
            }
        }
        // Other tests of this suite run at the same time and hold some; a leak would be more.
        #expect(await eventually(within: .seconds(60)) { count() <= before + 40 })
        #expect(
            await eventually(within: .seconds(60)) {
                var info = siginfo_t()
                let code = waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT)
                return code != 0 || info.si_signo == 0
            })
    }

    @Test("Many children at once")
    func many() async {
        let ends = await withTaskGroup(of: (Int, CommandEnd, String).self) { group in
            for number in 0..<40 {
                group.addTask {
                    let (end, text) = await ChildProcess.runCollecting(
                        PluginCommand("/bin/sh", ["-c", "echo \(number); exit \(number)"]))
                    return (number, end, text)
                }
            }
            var all: [(Int, CommandEnd, String)] = []
            for await one in group { all.append(one) }
            return all
        }
        #expect(ends.count == 40)
        for (number, end, text) in ends {
            #expect(end == .exited(Int32(number)))
            #expect(text == "\(number)\n")
        }
    }
}
