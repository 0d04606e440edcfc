import ClusterModel
import Glibc

/// A ZooKeeper server of Debian's package, alone or in an ensemble.
package final class ZooKeeperServer: StoreServer {
    package struct Peer: Sendable {
        package var number: Int
        package var host: Host
        package var clientPort: Int
        package var quorumPort: Int
        package var electionPort: Int
        /// For TLS.
        package var securePort: Int
        package var isObserver: Bool

        /// A server with free ports.
        package init(number: Int = 1, host: Host = .loopback, isObserver: Bool = false) throws {
            let ports = try LocalPorts.take(4)
            self.number = number
            self.host = host
            clientPort = ports[0]
            quorumPort = ports[1]
            electionPort = ports[2]
            securePort = ports[3]
            self.isObserver = isObserver
        }

        /// Its line in the configuration of an ensemble. `reconfig` needs the port for clients there.
        package func line(withClientPort: Bool) -> String {
            "server.\(number)=\(host.address):\(quorumPort):\(electionPort)" + (isObserver ? ":observer" : "")
                + (withClientPort ? ";\(host.address):\(clientPort)" : "")
        }
    }

    /// What a server encrypts with. Clients must show a certificate of the same authority.
    package struct Encryption: Sendable {
        package var authority: String
        /// Key and certificate in one file.
        package var pair: String

        package init(authority: String, pair: String) {
            self.authority = authority
            self.pair = pair
        }
    }

    /// How clients must log in with SASL.
    package struct Login: Sendable {
        /// The section `Server` of the JAAS file.
        package var module: String
        package var properties: [String]

        package init(module: String, properties: [String] = []) {
            self.module = module
            self.properties = properties
        }
    }

    package struct Options: Sendable {
        /// Milliseconds. The shortest session has two ticks.
        package var tick: Int
        package var syncLimit: Int
        /// Further lines of the configuration.
        package var extra: [String]
        package var encryption: Encryption?
        package var login: Login?
        /// System properties of the virtual machine, `name=value`.
        package var properties: [String]
        /// Whether it syncs each transaction to disk and has more memory, like a server in production.
        ///
        /// Without that, a killed server still finds what it has written when it starts again, and a busy disk does not
        /// slow the tests down (`zookeeper.forceSync`, Administrator's Guide, unsafe options).
        package var isDurable: Bool
        /// Whether every client may change the servers of its ensemble.
        package var allowsReconfig = false

        package init(
            tick: Int = 200, syncLimit: Int = 5, extra: [String] = [], encryption: Encryption? = nil,
            properties: [String] = [], isDurable: Bool = false
        ) {
            self.tick = tick
            self.syncLimit = syncLimit
            self.extra = extra
            self.encryption = encryption
            self.properties = properties
            self.isDurable = isDurable
        }
    }

    package let peer: Peer
    package let process: ServerProcess
    package let options: Options

    package var name: String { "zk\(peer.number)" }
    package var host: Host { peer.host }
    package var port: Int { peer.clientPort }
    package var dataDirectory: String { "\(process.directory)/data" }

    /// Debian's package. Its manifest names the rest of the class path, except for two archives that TLS needs.
    package static let archive = jars + "/zookeeper.jar"
    package static let classPath =
        "\(jars)/zookeeper-jute.jar:\(archive):/usr/share/java/netty-codec.jar:/usr/share/java/netty-resolver.jar"
    /// The tests also use the archives of another release of Debian.
    private static let jars = getenv("ZOOKEEPER_JARS").map { String(cString: $0) } ?? "/usr/share/java"

    /// - Parameter ensemble: all servers of the ensemble, including this one. Empty for a single server.
    package init(
        _ peer: Peer, ensemble: [Peer] = [], options: Options = Options(), at place: ServerPlace = ServerPlace()
    ) throws {
        self.peer = peer
        self.options = options
        process = try ServerProcess("zookeeper", at: place.inside("zk\(peer.number)"))
        try makeDirectory("\(process.directory)/data", account: place.account)
        try process.write("zoo.cfg", configuration(ensemble))
        if let login = options.login { try process.write("jaas.conf", "Server {\n\(login.module)\n};\n") }
        try process.write("data/myid", "\(peer.number)\n")
    }

    private func configuration(_ ensemble: [Peer]) -> String {
        var lines = [
            "tickTime=\(options.tick)", "dataDir=\(dataDirectory)", "clientPort=\(peer.clientPort)",
            "clientPortAddress=\(host.address)", "admin.enableServer=false", "initLimit=50", "maxClientCnxns=0",
            "4lw.commands.whitelist=srvr,ruok,mntr,cons",
        ]
        lines += ensemble.map { $0.line(withClientPort: options.allowsReconfig) }
        if options.allowsReconfig { lines += ["reconfigEnabled=true", "standaloneEnabled=false", "skipACL=yes"] }
        if peer.isObserver { lines.append("peerType=observer") }
        if let encryption = options.encryption {
            lines += [
                "secureClientPort=\(peer.securePort)", "secureClientPortAddress=\(host.address)",
                "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory", "ssl.clientAuth=need",
                "ssl.keyStore.type=PEM", "ssl.keyStore.location=\(encryption.pair)", "ssl.trustStore.type=PEM",
                "ssl.trustStore.location=\(encryption.authority)",
                "authProvider.x509=org.apache.zookeeper.server.auth.X509AuthenticationProvider",
            ]
        }
        if options.login != nil {
            lines += [
                "authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
                "sessionRequireClientSASLAuth=true",
            ]
        }
        if !options.extra.contains(where: { $0.hasPrefix("syncLimit=") }) {
            lines.append("syncLimit=\(options.syncLimit)")
        }
        return (lines + options.extra).joined(separator: "\n") + "\n"
    }

    package func start() throws {
        guard access(Self.archive, R_OK) == 0 else {
            throw SystemFailure("\(Self.archive) is missing: apt-get install libzookeeper-java")
        }
        let java = programPath("java")
        guard access(java, X_OK) == 0 else {
            throw SystemFailure("java is missing: apt-get install default-jre-headless")
        }
        var command = [java, "-XX:+UseSerialGC"]
        command +=
            options.isDurable
            ? ["-Xmx192m"]
            : ["-Xmx64m", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", "-Dzookeeper.forceSync=no"]
        command += options.properties.map { "-D\($0)" }
        if let login = options.login {
            command += (login.properties + ["java.security.auth.login.config=\(directory)/jaas.conf"]).map { "-D\($0)" }
        }
        command += [
            "-cp", Self.classPath, "org.apache.zookeeper.server.quorum.QuorumPeerMain", "\(directory)/zoo.cfg",
        ]
        try process.start(command)
    }

    /// `standalone`, `leader`, `follower`, `observer`, `read-only`; nil while it does not serve.
    package var mode: String? { statistic("Mode: ") }

    /// A line of the answer to `srvr`, without its name.
    package func statistic(_ name: String) -> String? {
        let answer = fourLetters("srvr", host: host.address, port: port)
        return answer?.split(separator: "\n").first { $0.hasPrefix(name) }.map { String($0.dropFirst(name.count)) }
    }
}

/// The answer to one of ZooKeeper's four-letter commands, within a second.
package func fourLetters(_ word: String, host: String = Host.loopback.address, port: Int) -> String? {
    guard let connection = try? LocalConnection(address: host, port: port, within: 1),
        let answer = try? connection.exchange(word), !answer.isEmpty
    else { return nil }
    return String(decoding: answer, as: UTF8.self)
}
