package import ClusterModel
import Glibc
package import TestServers

extension TestCluster {
    // MARK: Another store

    /// Starts another store and returns a file that names it, as `matriarch store migrate --to` wants it.
    package func startOther(_ kind: StoreKind) throws -> String {
        let place = "\(directory)/other\(otherSections.count + 1)"
        try makeDirectory(place, account: environment.account)
        let servers = try Self.startStore(ClusterPlan(kind, ttl: ttl), place, environment.account, [], token: nil)
        otherServers += servers
        let list = servers.map { "'\($0.address)'" }.joined(separator: ", ")
        let section =
            switch kind {
            case .embedded: "embedded:\n  path: \(place)/store.db\n"
            case .zooKeeper: "zookeeper:\n  hosts: [\(list)]\n"
            case .etcd: "etcd3:\n  hosts: [\(list)]\n  use_proxies: false\n"
            case .consul: "consul:\n  host: '\(servers.first?.address ?? "")'\n"
            }
        otherSections.append(section)
        let path = "\(place)/store.yml"
        try writePrivate("scope: demo\n" + section, to: path, account: environment.account)
        return path
    }

    /// Replaces the store section of a member's configuration with the one in a file.
    package func change(_ member: Member, toStoreOf path: String) throws {
        guard let text = readText(member.configuration), let new = readText(path) else {
            throw SystemFailure("cannot read \(member.configuration) or \(path)")
        }
        var lines: [Substring] = []
        var isSkipping = false
        for line in text.split(separator: "\n", omittingEmptySubsequences: false) {
            if !line.hasPrefix(" ") {
                isSkipping = ["zookeeper:", "etcd3:", "consul:", "embedded:"].contains { line.hasPrefix($0) }
            }
            if !isSkipping { lines.append(line) }
        }
        let section = new.split(separator: "\n").drop { $0.hasPrefix("scope:") }
        try writePrivate(
            (section + lines).joined(separator: "\n") + "\n", to: member.configuration, account: environment.account)
    }

    /// Makes a member's agent crash at a step of the next migration that it carries out.
    ///
    /// The members must run `crash-test-agent`, see ``ClusterPlan/agent``.
    package func crashAt(_ step: String, _ member: Member) throws {
        try writePrivate(step, to: "\(member.dataDirectory).matriarch/crash-at", account: environment.account)
    }

    /// SIGKILL to a member's agent alone; its guard and its server go on.
    package func killAgent(_ member: Member) throws {
        guard let agent = member.agent else { return }
        agent.send(SIGKILL)
        try agent.waitForEnd(within: 60)
    }

    /// A file that names the first member's store, for `store migrate` and `store clear`.
    package func fileOfStore() throws -> String {
        let path = "\(directory)/first-store.yml"
        guard let text = readText(members[0].configuration) else { throw SystemFailure("no configuration") }
        var lines: [Substring] = ["scope: demo"]
        var isTaking = false
        for line in text.split(separator: "\n") {
            if !line.hasPrefix(" ") {
                isTaking = ["zookeeper:", "etcd3:", "consul:", "embedded:"].contains { line.hasPrefix($0) }
            }
            if isTaking { lines.append(line) }
        }
        try writePrivate(lines.joined(separator: "\n") + "\n", to: path, account: environment.account)
        return path
    }

    /// The same with the servers themselves, where the members reach them through proxies.
    package func fileOfServers() throws -> String {
        let path = try fileOfStore()
        var text = readText(path) ?? ""
        for (link, server) in zip(storeLinks[members[0].name] ?? [], storeServers) {
            text = text.replacing(":\(link.port)'", with: ":\(server.port)'")
        }
        try writePrivate(text, to: path, account: environment.account)
        return path
    }

    /// Runs `matriarch` on a file instead of a member's API.
    package func matriarchWithoutURL(_ arguments: [String], within seconds: Double = 180) throws -> CommandResult {
        try CommandResult.run(
            ["\(environment.programs)/matriarch"] + arguments, account: environment.account, directory: directory,
            within: seconds)
    }

    package func migrationStatus(_ member: Member) -> JSONObject? {
        let answer = try? LocalHTTP.call(
            "GET", host: member.host, port: member.restPort, "/store/migration", within: 2)
        return answer?.json?.object
    }

    /// The program at work, to be ended by the test.
    package func startMatriarch(_ arguments: [String]) throws -> LocalProcess {
        let urls = members.map { "http://\($0.host.address):\($0.restPort)" }.joined(separator: ",")
        return try LocalProcess(
            "matriarch \(arguments.first ?? "")", ["\(environment.programs)/matriarch"] + arguments + ["--url", urls],
            account: environment.account, directory: directory, log: "\(directory)/command.log")
    }

    package func connectionString(_ member: Member, name: String = "test") -> String {
        "host=\(member.host.address) port=\(member.postgresPort) user=postgres password=\(password) dbname=postgres "
            + "connect_timeout=3 application_name=\(name)"
    }

    // MARK: The way to the store

    /// A way between a member and the store.
    package enum StoreDirection: Sendable {
        case both
        /// The member does not hear the store.
        case toMember
        /// The store does not hear the member.
        case toStore
    }

    /// Cuts members from the store, in their networks or in their proxies.
    package func cutFromStore(_ members: [Member], _ direction: StoreDirection = .both) throws {
        let hosts = members.map(\.host)
        let store = storeServers.map(\.host)
        if let network {
            if direction != .toStore { try network.cut(hosts, from: store) }
            if direction != .toMember { try network.cut(store, from: hosts) }
            return
        }
        for member in members {
            guard let links = storeLinks[member.name] else {
                throw SystemFailure("the way of \(member.name) to the store cannot be cut")
            }
            for link in links {
                switch direction {
                case .both: link.setAndWait(.held([.requests, .answers]))
                case .toMember: link.setAndWait(.held([.answers]))
                case .toStore: link.setAndWait(.held([.requests]))
                }
            }
        }
    }

    /// Delays every answer of the store, if the members have proxies.
    package func slowStore(by seconds: Double) throws {
        try check(plan.hasStoreLinks, "the members have no proxies to the store")
        for link in storeLinks.values.joined() { link.setAndWait(.answersSlow(.seconds(seconds))) }
    }

    /// Ends all cuts.
    package func healNetwork() throws {
        for link in storeLinks.values.joined() { link.setAndWait(.none) }
        try network?.heal()
    }
}
