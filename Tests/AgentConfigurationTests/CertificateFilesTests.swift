import ConfigurationTree
import Testing

@testable import AgentConfiguration

@Suite struct CertificateFilesTests {
    @Test(arguments: ["zookeeper", "etcd3", "consul"])
    func `the agent watches each certificate, key and CA`(store: String) throws {
        let text = """
            scope: demo
            name: pg1
            restapi: {listen: '10.0.0.1:8008', certfile: /a1, keyfile: /a2, cafile: /a3}
            ctl: {certfile: /b1, keyfile: /b2, cacert: /b3}
            \(store): {hosts: 'store:1', cert: /c1, key: /c2, cacert: /c3}
            postgresql:
              listen: 10.0.0.1:5432
              data_dir: /srv/pg1
              authentication: {superuser: {username: a}, replication: {username: b}}
            """
        let loaded = ConfigurationLoader.load(text: text, source: "c.yml", environment: [:], knownStores: [store])
        let settings = try #require(loaded.settings, "\(loaded)")
        #expect(settings.renewableFiles.sorted() == ["/a1", "/a2", "/a3", "/b1", "/b2", "/b3", "/c1", "/c2", "/c3"])
    }
}
