import ClusterModel
import ConfigurationTree
import InitDBBootstrap
import MethodConformance
import PluginInterfaces
import ScriptHooks
import Testing
import WALArchive

@testable import BaseBackupReplica

/// The methods that run PostgreSQL's own programs.
@Suite(.serialized) struct ProgramConformanceTests {
    @Test(arguments: BootstrapCases.all) func initdb(_ methodCase: BootstrapCase) async throws {
        try await methodCase.run { _ in try InitDBBootstrapFactory().makeMethod((["no-sync"] as Yaml).node) }
    }

    @Test(arguments: ReplicaCases.all + ReplicaCases.tablespaces) func basebackup(_ methodCase: ReplicaCase)
        async throws
    {
        try await methodCase.run { _ in
            let made = try BaseBackupReplicaFactory().makeMethod((["no-sync"] as Yaml).node)
            var method = try #require(made as? BaseBackupReplica)
            method.pause = .zero
            return method
        }
    }
}

/// The methods that run an operator's script.
@Suite(.serialized) struct ScriptConformanceTests {
    /// Writes a script that has the variables `data` and `source` from its arguments.
    private func script(_ body: String, at site: MethodSite) throws -> Yaml {
        let text = """
            #!/bin/sh -e
            for word; do
                case $word in
                --datadir=*) data=${word#*=} ;;
                --connstring=*) source=${word#*=} ;;
                esac
            done
            \(body)

            """
        return .plain(try site.write("script", text, isExecutable: true))
    }

    @Test(arguments: BootstrapCases.all) func bootstrap(_ methodCase: BootstrapCase) async throws {
        try await methodCase.run { site in
            let command = try script(#"cp -a '\#(try await site.takeBackup())/.' "$data""#, at: site)
            let section: Yaml = ["command": command, "recovery_conf": ["restore_command": .quoted("false")]]
            return try ScriptCommandFactory().makeBootstrapMethod(name: "copy", section.node)
        }
    }

    @Test(arguments: BootstrapCases.withoutCommands) func `a script may recover the data with a server of its own`(
        _ methodCase: BootstrapCase
    ) async throws {
        try await methodCase.run { site in
            let body = """
                cp -a '\(try await site.takeBackup())/.' "$data"
                chmod 700 "$data"
                '\(site.binary("pg_ctl"))' -D "$data" -l own.log -o '-c listen_addresses= -k \(site.directory)' start
                '\(site.binary("pg_ctl"))' -D "$data" stop
                """
            let section: Yaml = ["command": try script(body, at: site)]
            return try ScriptCommandFactory().makeBootstrapMethod(name: "recover", section.node)
        }
    }

    @Test(arguments: ReplicaCases.all + ReplicaCases.oldData) func replica(_ methodCase: ReplicaCase) async throws {
        try await methodCase.run { site in
            let body = #"rm -rf "$data"/*; '\#(site.binary("pg_basebackup"))' -N -c fast -D "$data" -d "$source""#
            let section: Yaml = ["command": try script(body, at: site), "keep_data": "true"]
            return try ScriptCommandFactory().makeReplicaMethod(name: "copy", section.node)
        }
    }
}

/// The methods that restore a backup from the built-in archive.
@Suite(.serialized) struct ArchiveConformanceTests {
    /// Makes an archive with a backup of the source and the WAL up to its end. Returns the section `wal_archive`.
    private func archive(at site: MethodSite) async throws -> ConfigurationNode {
        let source = try await site.source()
        let context = site.context(upstream: source.upstream)
        try await site.run(PluginCommand("mkdir", ["archive"]))
        let section = (["directory": .plain("\(site.directory)/archive")] as Yaml).node
        let archive = try WALArchivePlugin().makeArchive(section, scope: context.scope, run: context.run)
        var order = BackupOrder(systemIdentifier: source.systemIdentifier)
        order.tablespaces = source.tablespaces
        order.isChecked = false
        let backup = try await archive.makeBackup(order, context)
        let name = try await source.query("SELECT pg_walfile_name('\(backup.end)')")
        try await archive.push(
            "\(source.dataDirectory)/pg_wal/\(name)", name: name, dataDirectory: source.dataDirectory)
        return section
    }

    @Test(arguments: BootstrapCases.all) func bootstrap(_ methodCase: BootstrapCase) async throws {
        try await methodCase.run { site in
            let section = try await archive(at: site)
            // In place of `matriarch wal fetch --scope NAME FILE PATH`, which the system tests run.
            let wal = try await site.source().dataDirectory + "/pg_wal"
            let fetch = try site.write("fetch", "#!/bin/sh\nexec cp \"\(wal)/$3\" \"$4\"\n", isExecutable: true)
            return try WALArchivePlugin().makeBootstrapMethod(section, scope: "demo", nil, fetchCommand: fetch)
        }
    }

    @Test(arguments: ReplicaCases.all + ReplicaCases.tablespaces) func replica(_ methodCase: ReplicaCase) async throws {
        try await methodCase.run { site in
            try WALArchivePlugin().makeReplicaMethod(await archive(at: site), scope: "demo")
        }
    }
}
