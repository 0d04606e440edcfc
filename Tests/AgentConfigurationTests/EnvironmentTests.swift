import AgentConfiguration
import ClusterModel
import ConfigurationTree
import Testing

@Suite struct EnvironmentTests {
    @Test func `variables replace what the file says`() throws {
        let loaded = Samples.load(
            Samples.minimal,
            [
                "PATRONI_NAME": "pg2", "PATRONI_POSTGRESQL_DATA_DIR": "/data",
                "PATRONI_REPLICATION_PASSWORD": "from-env",
                "PATRONI_RESTAPI_USERNAME": "u", "PATRONI_RESTAPI_PASSWORD": "p", "PATRONI_LOGLEVEL": "WARNING",
                "PATRONI_POSTGRESQL_BIN_PG_REWIND": "rw", "PATRONI_SCOPE": "", "HOME": "/root",
            ])
        #expect(loaded.complaints.isEmpty)
        let settings = try #require(loaded.settings)
        #expect(settings.name == "pg2")
        #expect(settings.scope == "demo", "an empty variable counts as unset")
        #expect(settings.postgresql.dataDirectory == "/data")
        #expect(settings.postgresql.authentication.replication.username == "replicator")
        #expect(settings.postgresql.authentication.replication.password?.value == "from-env")
        #expect(settings.restAPI.authentication?.username == "u")
        #expect(settings.log.level == .warning)
        #expect(settings.postgresql.executable(.pgRewind) == "rw")
        #expect(
            loaded.consumedEnvironment == [
                "PATRONI_NAME", "PATRONI_POSTGRESQL_DATA_DIR", "PATRONI_REPLICATION_PASSWORD",
                "PATRONI_RESTAPI_USERNAME",
                "PATRONI_RESTAPI_PASSWORD", "PATRONI_LOGLEVEL", "PATRONI_POSTGRESQL_BIN_PG_REWIND", "PATRONI_SCOPE",
            ])
    }

    @Test func `MATRIARCH_ variables take precedence over PATRONI_ ones`() throws {
        let loaded = Samples.load(Samples.minimal, ["PATRONI_NAME": "theirs", "MATRIARCH_NAME": "ours"])
        #expect(loaded.settings?.name == "ours")
        #expect(loaded.consumedEnvironment == ["PATRONI_NAME", "MATRIARCH_NAME"])
    }

    @Test(arguments: [
        ("'localhost:2181'", ["localhost:2181"]), ("'a:2181','b:2181'", ["a:2181", "b:2181"]),
        ("a:2181,b:2181", ["a:2181", "b:2181"]), ("[a:2181, 'b:2181']", ["a:2181", "b:2181"]),
        ("- a:2181\n- b:2181", ["a:2181", "b:2181"]), ("[::1]:2181,[fe80::1]:2181", ["[::1]:2181", "[fe80::1]:2181"]),
    ])
    func `a list may be written in several ways`(text: String, hosts: [String]) throws {
        let loaded = Samples.load(Samples.minimal, ["PATRONI_ZOOKEEPER_HOSTS": text])
        #expect(loaded.complaints.isEmpty)
        let reader = ConfigurationReader(try #require(loaded.settings?.store.node))
        #expect(reader.stringList("hosts") == hosts)
    }

    @Test(arguments: [
        ("{a: b, 'c': 'd'}", ["a", "c"]), ("a: b, c: d", ["a", "c"]), ("'a': 'b'", ["a"]), ("a: b\nc: d", ["a", "c"]),
    ])
    func `a mapping may be written in several ways`(text: String, names: [String]) {
        let loaded = Samples.load(Samples.minimal, ["PATRONI_RESTAPI_HTTP_EXTRA_HEADERS": text])
        #expect(loaded.settings?.restAPI.httpExtraHeaders.map(\.name) == names)
    }

    @Test(arguments: [
        (
            ["PATRONI_RESTAPI_HTTP_EXTRA_HEADERS": "secret"],
            "error environment variable PATRONI_RESTAPI_HTTP_EXTRA_HEADERS: restapi.http_extra_headers: is not a mapping; write {name: value, other: value}"
        ),
        (
            ["PATRONI_ZOOKEEPER_HOSTS": "'a"],
            "error environment variable PATRONI_ZOOKEEPER_HOSTS: zookeeper.hosts: this list has an unclosed quote"
        ),
        (
            ["PATRONI_NAEM": "x"],
            "warning environment variable PATRONI_NAEM: unknown variable, ignored; did you mean 'PATRONI_NAME'?"
        ),
        (
            ["MATRIARCH_WATCHDOG_SPECIAL": "x"],
            "warning environment variable MATRIARCH_WATCHDOG_SPECIAL: unknown variable, ignored"
        ),
        (
            ["PATRONI_NAME": "J\u{FFFD}rg"],
            "warning environment variable PATRONI_NAME: name: is not UTF-8, so some of its characters are lost"
        ),
        (
            ["PATRONI_RESTAPI_LISTEN": "x"],
            "error environment variable PATRONI_RESTAPI_LISTEN: restapi.listen: 'x' has no port; write host:port"
        ),
        (
            ["PATRONI_ETCD3_HOST": "x"],
            "error environment variable PATRONI_ETCD3_HOST: etcd3: there is already a store section 'zookeeper' (c.yml:5:1); a cluster has exactly one store, so remove one of them"
        ),
    ])
    func `complaints name the variable and show no secret`(environment: [String: String], expected: String) {
        #expect(Samples.complaints(Samples.minimal, environment) == [expected])
    }

    @Test func `a store that no table lists has variables for its keys`() throws {
        let text = Samples.minimal.replacing("zookeeper:\n  hosts: [127.0.0.1:2181]\n", "")
        let loaded = Samples.load(text, ["MATRIARCH_EMBEDDED_PATH": "/var/lib/store.db"])
        #expect(loaded.complaints.isEmpty)
        #expect(loaded.settings?.store.node["path"]?.text == "/var/lib/store.db")
    }

    @Test func `environment variables alone can be the configuration`() throws {
        let environment = [
            "PATRONI_NAME": "pg1", "PATRONI_SCOPE": "demo", "PATRONI_RESTAPI_LISTEN": "127.0.0.1:8008",
            "PATRONI_POSTGRESQL_LISTEN": "127.0.0.1:5432", "PATRONI_POSTGRESQL_DATA_DIR": "/srv/pg",
            "PATRONI_REPLICATION_USERNAME": "rep", "PATRONI_ZOOKEEPER_HOSTS": "a:2181",
        ]
        let alone = ConfigurationLoader.load(path: nil, environment: environment, knownStores: Samples.stores)
        #expect(alone.complaints.isEmpty)
        #expect(alone.settings?.name == "pg1")
        let missing = ConfigurationLoader.load(
            path: "/nonexistent/c.yml", environment: environment, knownStores: Samples.stores)
        #expect(
            missing.complaints.map { "\($0.severity) \($0)" } == [
                "warning /nonexistent/c.yml: no such file or directory; using only the environment variables"
            ])
        #expect(missing.settings?.name == "pg1")
    }

    @Test(arguments: ["verify", "verify_hostname", "hostname_checks_common_name"])
    func `the verification of etcd's certificates has variables`(key: String) {
        let variables = ["PATRONI_ETCD3_" + key.uppercased(): "false"]
        let loaded = ConfigurationLoader.tree(path: nil, environment: variables, knownStores: Samples.stores)
        #expect(loaded.tree?["etcd3"]?[key]?.text == "false")
    }

    @Test func `commands take what they need, even from half a configuration`() {
        let variables = ["PATRONI_CTL_USERNAME": "u", "PATRONI_CTL_PASSWORD": "p", "PATRONI_ETCD3_HOSTS": "a:2379"]
        let alone = ConfigurationLoader.tree(path: nil, environment: variables, knownStores: Samples.stores)
        #expect(alone.tree?["ctl"]?["authentication"]?["password"]?.text == "p")
        #expect(alone.tree.map { ConfigurationLoader.namesStore($0, knownStores: Samples.stores) } == true)
        let nothing = ConfigurationLoader.tree(path: nil, environment: [:], knownStores: Samples.stores)
        #expect(nothing.tree?.pairs.isEmpty == true)
        #expect(nothing.complaints.isEmpty)
        #expect(nothing.tree.map { ConfigurationLoader.namesStore($0, knownStores: Samples.stores) } == false)
        let missing = ConfigurationLoader.tree(path: "/nonexistent", environment: [:], knownStores: Samples.stores)
        #expect(missing.tree == nil)
        #expect(missing.complaints.containsError)
    }

    @Test func `a whole configuration in one variable makes the others ineffective`() {
        let loaded = ConfigurationLoader.load(
            path: nil,
            environment: ["PATRONI_CONFIGURATION": Samples.minimal, "PATRONI_NAME": "other", "PATRONI_X": "y"],
            knownStores: Samples.stores)
        #expect(loaded.complaints.isEmpty)
        #expect(loaded.settings?.name == "pg1")
        #expect(loaded.consumedEnvironment == ["PATRONI_CONFIGURATION", "PATRONI_NAME"])
        let broken = ConfigurationLoader.load(
            path: nil, environment: ["PATRONI_CONFIGURATION": "a: b: c"], knownStores: Samples.stores)
        #expect(
            broken.complaints.first?.description.hasPrefix("environment variable PATRONI_CONFIGURATION:1:5: ") == true)
    }

    @Test func `no configuration at all is an error that says what to do`() {
        let nothing = ConfigurationLoader.load(path: nil, environment: [:], knownStores: Samples.stores)
        #expect(
            nothing.complaints.map(\.description) == [
                "configuration: there is no configuration; specify a YAML file, or set PATRONI_* environment variables"
            ])
        let missing = ConfigurationLoader.load(path: "/nonexistent", environment: [:], knownStores: Samples.stores)
        #expect(
            missing.complaints.map(\.description) == [
                "/nonexistent: no such file or directory; specify an existing file, or set PATRONI_* environment "
                    + "variables"
            ])
        #expect(missing.settings == nil)
    }
}
