import AgentConfiguration
import ClusterModel
import ConfigurationTree
import Glibc
import Testing

extension SettingsTests {
    // MARK: Old files, passwords, reloads

    @Test func `files for old Patroni versions are understood`() throws {
        let loaded = Samples.load(
            """
            scope: demo
            zookeeper:
            restapi: {listen: 'localhost:8008', auth: 'user:secret'}
            postgresql:
              name: pg7
              listen: localhost
              data_dir: /srv/pg
              replication: {username: rep, password: x}
              superuser: {username: sup}
              pg_rewind: {username: rew}
              create_replica_method: [basebackup]
            """)
        #expect(loaded.complaints.map(\.description) == [])
        let settings = try #require(loaded.settings)
        #expect(settings.name == "pg7")
        #expect(settings.postgresql.port == 5432)
        #expect(settings.restAPI.authentication?.password.value == "secret")
        #expect(settings.postgresql.authentication.rewind?.username == "rew")
    }

    @Test func `no complaint and no description shows a password`() {
        let text = """
            scope: demo
            name: pg1
            restapi: {listen: x, authentication: {username: a, password: [hunter2]}, auth: hunter2}
            postgresql: {authentication: {replication: {username: r, password: hunter2, sslmode: [hunter2]}}}
            zookeeper: {}
            """
        let loaded = Samples.load(text)
        #expect(!loaded.complaints.isEmpty)
        #expect(!"\(loaded.complaints)".contains("hunter2"))
    }

    @Test func `printed settings show no password`() throws {
        let settings = try #require(Samples.load(Samples.minimal).settings)
        var dumped = "\(settings)"
        dump(settings, to: &dumped)
        #expect(!dumped.contains("rep-pass"))
        let shown = settings.tree.redacted.json.serialized()
        #expect(!shown.contains("rep-pass"))
        #expect(shown.contains("replicator"))
    }

    @Test func `the sample file that people start from is understood`() throws {
        let loaded = Samples.load(
            """
            scope: batman
            name: postgresql0
            restapi:
              listen: 127.0.0.1:8008
              connect_address: 127.0.0.1:8008
            zookeeper:
              hosts: '127.0.0.1:2181','127.0.0.2:2181'
            bootstrap:
              dcs:
                ttl: 30
                loop_wait: 10
                retry_timeout: 10
                maximum_lag_on_failover: 1048576
                postgresql:
                  use_pg_rewind: true
                  pg_hba:
                  - host replication replicator 127.0.0.1/32 md5
                  parameters:
              initdb:
              - encoding: UTF8
              - data-checksums
            postgresql:
              listen: 127.0.0.1:5432
              connect_address: 127.0.0.1:5432
              data_dir: data/postgresql0
              pgpass: /tmp/pgpass0
              authentication:
                replication:
                  username: replicator
                  password: rep-pass
                superuser:
                  username: postgres
                  password: zalando
                rewind:
                  username: rewind_user
                  password: rewind_password
              parameters:
                unix_socket_directories: '..'
            tags:
                noloadbalance: false
                clonefrom: false
                nostream: false
            """.replacing("'127.0.0.1:2181','127.0.0.2:2181'", "127.0.0.1:2181,127.0.0.2:2181"))
        #expect(loaded.complaints.map(\.description) == [])
        #expect(loaded.settings != nil)
    }

    @Test func `a change of the section bootstrap needs no restart`() throws {
        let running = try #require(Samples.load(Samples.minimal + "bootstrap: {dcs: {ttl: 30}}\n").settings)
        let newer = try #require(Samples.load(Samples.minimal + "bootstrap: {dcs: {ttl: 40}}\n").settings)
        let (settings, complaints) = ConfigurationLoader.reloading(running, with: newer)
        #expect(complaints.isEmpty && settings.bootstrap?.dynamic == ["ttl": 40])
    }

    @Test func `a reload applies what can change and warns about the rest`() throws {
        let running = try #require(Samples.load(Samples.minimal).settings)
        let newer = try #require(
            Samples.load(
                Samples.minimal.replacing("name: pg1", "name: pg2").replacing("/srv/pg1", "/srv/pg2")
                    .replacing(":8008", ":8009").replacing(":2181", ":2182") + "tags: {nosync: true}\n"
            ).settings)
        let (settings, complaints) = ConfigurationLoader.reloading(running, with: newer)
        #expect(
            complaints.map { "\($0.severity) \($0)" } == [
                "warning c.yml:2:7: name: has changed; restart the agent to apply the change",
                "warning c.yml:6:3: zookeeper: has changed; restart the agent to apply the change",
                "warning c.yml:9:13: postgresql.data_dir: has changed; restart the agent to apply the change",
            ])
        #expect(settings.name == "pg1")
        #expect(settings.postgresql.dataDirectory == "/srv/pg1")
        #expect(settings.stateDirectory == "/srv/pg1.matriarch")
        #expect(settings.store == running.store)
        #expect(settings.restAPI.listen.port == 8009)
        #expect(settings.tags.isNoSync)
        // A change that the store has applied itself does not wait for a restart.
        let taken = ConfigurationLoader.reloading(running, with: newer, storeIsTaken: true)
        #expect(taken.complaints.map(\.path) == ["name", "postgresql.data_dir"])
        #expect(taken.settings.store == newer.store)
        let same = ConfigurationLoader.reloading(running, with: running)
        #expect(same.settings == running)
        #expect(same.complaints.isEmpty)
        let moved = try #require(
            Samples.load(Samples.minimal.replacing("zookeeper:\n  hosts: [127.0.0.1:2181]", "embedded: {path: x}"))
                .settings)
        let kept = ConfigurationLoader.reloading(running, with: moved)
        #expect(kept.settings.store == running.store)
        #expect(kept.complaints.map(\.path) == ["zookeeper", "embedded"])
    }

    @Test func `the section of etcd's old API points to the new one`() {
        let text = Samples.minimal.replacing("zookeeper:", "etcd:")
        let known = ConfigurationLoader.load(
            text: text, source: "c.yml", environment: [:], knownStores: ["zookeeper", "etcd3"])
        #expect(known.complaints.count == 1)
        let message = known.complaints.first?.description ?? ""
        #expect(message.hasPrefix("c.yml:5:1: etcd: ") && message.contains("rename the section to etcd3"), "\(message)")
        #expect(message.contains("\"From etcd's v2 API\" in docs/tasks/etcd.md"), "\(message)")
        // Without a plugin for it there is nothing to point to.
        let unknown = ConfigurationLoader.load(
            text: text, source: "c.yml", environment: [:], knownStores: ["zookeeper"])
        #expect(unknown.complaints.first?.description.contains("use one of: zookeeper") == true)
    }

    @Test func `a text with a NUL character is refused`() {
        #expect(
            Samples.complaints(Samples.minimal.replacing("/srv/pg1", "\"/srv\\0/pg1\"")) == [
                "error c.yml:9:13: postgresql.data_dir: contains a NUL character"
            ])
    }

    /// The variables may describe an agent of another cluster.
    @Test func `an operator's file names the cluster, whatever the variables say`() throws {
        let path = "/tmp/matriarch-operator-\(UInt32.random(in: 0 ... .max)).yml"
        defer { unlink(path) }
        let variables = [
            "PATRONI_SCOPE": "here", "PATRONI_RESTAPI_CONNECT_ADDRESS": "10.0.0.1:8008",
            "PATRONI_RESTAPI_USERNAME": "u", "PATRONI_RESTAPI_PASSWORD": "p", "PATRONI_ETCD3_HOSTS": "10.0.0.1:2379",
            "PATRONI_ETCD3_PASSWORD": "s", "PATRONI_ZOOKEEPER_HOSTS": "10.0.0.1:2181",
        ]
        func tree(_ text: String) throws -> ConfigurationNode {
            let file = try #require(fopen(path, "w"))
            fputs(text, file)
            fclose(file)
            let loaded = ConfigurationLoader.tree(
                path: path, environment: variables, knownStores: ["etcd3", "zookeeper"])
            return try #require(loaded.tree, "\(loaded.complaints)")
        }
        let other = try tree("scope: there\netcd3: {host: '10.9.0.1:2379'}\n")
        #expect(other["scope"]?.json == "there")
        #expect(other["etcd3"]?.json == ["host": "10.9.0.1:2379", "password": "s"])
        #expect(other["zookeeper"] == nil && other["restapi"]?["connect_address"] == nil)
        #expect(other["restapi"]?["authentication"]?["username"]?.json == "u")
        let opened = ConfigurationLoader.loadForOperator(
            path: path, environment: variables, knownStores: ["etcd3", "zookeeper"])
        #expect(opened.settings?.scope == "there" && opened.settings?.store.name == "etcd3", "\(opened.complaints)")
        // A file with nothing but a password is for the cluster of this host.
        let own = try tree("ctl: {authentication: {username: o, password: q}}\n")
        #expect(own["restapi"]?["connect_address"]?.json == "10.0.0.1:8008" && own["scope"]?.json == "here")
    }

    @Test func `an operator's commands need no PostgreSQL settings`() throws {
        let loaded = ConfigurationLoader.loadForOperator(
            path: nil,
            environment: [
                "PATRONI_CONFIGURATION":
                    "scope: demo\nnamespace: /a/\nzookeeper: {hosts: x}\nctl: {authentication: {username: u, password: p}}\n"
            ], knownStores: Samples.stores)
        #expect(loaded.complaints.isEmpty)
        let settings = try #require(loaded.settings)
        #expect(settings.scope == "demo")
        #expect(settings.namespace == "a")
        #expect(settings.store.name == "zookeeper")
        #expect(settings.control.authentication?.username == "u")
        let named = ConfigurationLoader.loadForOperator(
            path: nil, environment: [:], knownStores: Samples.stores, store: settings.store)
        #expect(named.settings?.store.name == "zookeeper")
    }
}
