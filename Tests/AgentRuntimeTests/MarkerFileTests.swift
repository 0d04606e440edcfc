import ClusterModel
import Foundation
import HighAvailability
import Testing

@testable import AgentRuntime

/// The file `promotion`, which this release shares with earlier ones.
struct MarkerFileTests {
    private func withState(_ body: (StateDirectory, _ file: String) throws -> Void) throws {
        let place = NSTemporaryDirectory() + "matriarch-marker-\(UInt64.random(in: .min ... .max))"
        try FileManager.default.createDirectory(atPath: place, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: place) }
        try body(StateDirectory(path: place), place + "/promotion")
    }

    @Test(arguments: [
        (#"{"timeline":3,"fence":"1.12"}"#, TimelineOrigin?.some(.term(Fence(era: 1, number: 12)))),
        (#"{"timeline":3,"fence":"0.0"}"#, nil),
        (#"{"timeline":3,"fence":"0.0","origin":"hand"}"#, .byHand),
        (#"{"timeline":3,"fence":"0.0","origin":"remote"}"#, .remote),
        (#"{"timeline":3,"fence":"0.0","origin":"other"}"#, nil),
        (#"{"timeline":3,"fence":"1.12","origin":"hand"}"#, .term(Fence(era: 1, number: 12))),
    ])
    func `the origin is read`(_ text: String, _ origin: TimelineOrigin?) throws {
        try withState { state, file in
            try text.write(toFile: file, atomically: false, encoding: .utf8)
            let marker = try #require(state.marker())
            #expect(marker.timeline == Timeline(3) && marker.origin == origin)
        }
    }

    @Test(arguments: [(TimelineOrigin.term(Fence(era: 1, number: 12)), "1.12"), (.byHand, "0.0"), (.remote, "0.0")])
    func `the fields that earlier releases read keep their form`(_ origin: TimelineOrigin, _ fence: String) throws {
        try withState { state, file in
            let marker = PromotionMarker(timeline: Timeline(3), origin: origin)
            try state.save(marker)
            let value = try JSONValue.parse(try String(contentsOfFile: file, encoding: .utf8))
            #expect(value["timeline"]?.integer == 3 && value["fence"]?.string == fence)
            #expect(state.marker() == marker)
        }
    }

    @Test func `the marker of this member's own promotion is read as such`() throws {
        try withState { state, _ in
            try state.save(PromotionMarker(own: Timeline(3), fence: Fence(era: 1, number: 12)))
            #expect(state.marker()?.isOwn == true)
        }
    }
}
