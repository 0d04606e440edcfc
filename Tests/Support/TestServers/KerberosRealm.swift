package import Glibc
package import LocalCluster

/// The Kerberos realm `TEST` on a free port, with its files in one directory.
package final class KerberosRealm: Sendable {
    private static let programs = ["kdb5_util", "kadmin.local", "krb5kdc", "kinit"]
    package static var isInstalled: Bool { programs.allSatisfy { access(programPath($0), X_OK) == 0 } }

    /// For processes that use the realm: its address, the ticket of the principal `agent`, and the service's key.
    package let environment: [String: String]
    package let directory: String
    private let server: LocalProcess

    package var pid: pid_t { server.pid }

    /// - Parameter services: the principals in `service.keytab`. That of `agent` is in `agent.keytab`.
    package init(services: [String], directory: String, account: String?, host: Host = .loopback) throws {
        self.directory = directory
        try makeDirectory(directory, account: account)
        let port = try LocalPorts.take()
        let database = "database_name = \(directory)/principals"
        try writePrivate(
            """
            [libdefaults]
            default_realm = TEST
            dns_lookup_kdc = false
            dns_canonicalize_hostname = false
            rdns = false
            udp_preference_limit = 1
            [realms]
            TEST = {
                kdc = \(host.address):\(port)
            }
            [dbmodules]
            TEST = {
                db_library = db2
                \(database)
            }

            """, to: "\(directory)/krb5.conf", account: account)
        try writePrivate(
            """
            [kdcdefaults]
            kdc_listen = \(host.address):\(port)
            kdc_tcp_listen = \(host.address):\(port)
            [realms]
            TEST = {
                \(database)
                key_stash_file = \(directory)/stash
            }
            [logging]
            kdc = FILE:\(directory)/kdc.log

            """, to: "\(directory)/kdc.conf", account: account)
        let environment = [
            "KRB5_CONFIG": "\(directory)/krb5.conf", "KRB5_KDC_PROFILE": "\(directory)/kdc.conf",
            "KRB5CCNAME": "FILE:\(directory)/tickets", "KRB5_KTNAME": "\(directory)/service.keytab",
            // Otherwise PostgreSQL leaves a file in /var/tmp.
            "KRB5RCACHENAME": "none:",
        ]
        self.environment = environment
        func run(_ program: String, _ arguments: String...) throws {
            let result = try CommandResult.run(
                [programPath(program)] + arguments, account: account, directory: directory, environment: environment)
            try check(result.status == 0, "\(program) \(arguments) ended with \(result.status): \(result.output)")
        }
        try run("kdb5_util", "create", "-s", "-r", "TEST", "-P", "no secret")
        for (principal, file) in [("agent", "agent")] + services.map({ ($0, "service") }) {
            try run("kadmin.local", "addprinc", "-randkey", principal)
            try run("kadmin.local", "ktadd", "-k", "\(directory)/\(file).keytab", principal)
        }
        server = try LocalProcess(
            "krb5kdc", [programPath("krb5kdc"), "-n"], account: account, directory: directory,
            log: "\(directory)/krb5kdc.out", environment: environment, on: host)
        do {
            try waitUntil("krb5kdc listens", within: 10) {
                _ = try LocalConnection(address: host.address, port: port, within: 1)
                return true
            }
            try run("kinit", "-k", "-t", "\(directory)/agent.keytab", "agent")
        } catch {
            stop()
            throw error
        }
    }

    /// Makes a ZooKeeper on this host require a ticket for `zookeeper/ADDRESS`.
    package func zooKeeperLogin(on host: Host) -> ZooKeeperServer.Login {
        ZooKeeperServer.Login(
            module: """
                com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true isInitiator=false
                keyTab="\(directory)/service.keytab" principal="zookeeper/\(host.address)@TEST";
                """, properties: ["java.security.krb5.conf=\(directory)/krb5.conf"])
    }

    package func stop() {
        server.send(SIGKILL)
        try? server.waitForEnd(within: 5)
    }
}
