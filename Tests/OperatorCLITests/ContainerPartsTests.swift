import Foundation
import Testing

@testable import MatriarchMain

struct ContainerPartsTests {
    @Test(arguments: ["", "/data", "/18/docker", "/own"])
    func `no cluster is created beside that of the official image`(place: String) throws {
        let root = NSTemporaryDirectory() + "official-\(UUID())"
        defer { try? FileManager.default.removeItem(atPath: root) }
        let volume = root + "/postgresql"
        func create(_ directory: String) throws {
            try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
            try "18\n".write(toFile: directory + "/PG_VERSION", atomically: false, encoding: .utf8)
        }
        func objection(_ name: String = "pgdata", container: String? = "oci") -> String? {
            var environment = ["PGDATA": volume + "/own"]
            environment["container"] = container
            return OfficialImage.objection(toUsing: "\(volume)/\(name)", environment: environment)
        }
        #expect(objection() == nil)
        try create(volume + place)
        #expect(objection()?.contains("because \(volume + place) already contains one") == true)
        #expect(objection("chosen") == nil)
        #expect(objection(container: nil) == nil)
        try create(volume + "/pgdata")
        #expect(objection() == nil)
    }

    @Test(.timeLimit(.minutes(5))) func `a hang is measured by the last limit, unless that was lifted`() async throws {
        let pipe = Pipe()
        let input = pipe.fileHandleForReading.fileDescriptor
        func send(_ limits: Int32...) throws {
            try pipe.fileHandleForWriting.write(contentsOf: limits.withUnsafeBytes { Data($0) })
        }
        try send(4, 0)
        async let limit = withCheckedContinuation { waiter in
            Thread.detachNewThread { waiter.resume(returning: FirstProcess.waitForHang(on: input)) }
        }
        try await Task.sleep(for: .seconds(2))
        let began = ContinuousClock.now
        try send(400)
        #expect(await limit == .milliseconds(400))
        #expect(ContinuousClock.now - began >= .milliseconds(1400))
        withExtendedLifetime(pipe) {}
    }
}
