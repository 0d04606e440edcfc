import ClusterModel
import Testing

@testable import PostgresControl

struct ReceiverStatusTests {
    @Test(arguments: [
        ("0/6615398", #""0/6615398""#, true), ("0/6615398", #""0/6700000""#, true), ("0/6615398", "null", true),
        ("0/7000000", #""0/6614880""#, true), ("0/6615398", #""0/6614880""#, false),
    ])
    func `a standby does not stream from a server that has less WAL`(replayed: String, end: String, streams: Bool)
        throws
    {
        let result = QueryResult(
            columns: ["recovering", "replayed", "receiver"],
            rows: [["t", replayed, #"{"status":"streaming","timeline":2,"end":\#(end)}"#]])
        let sample = try PostgresMonitor.read(result, takenAt: .distantPast, serverVersion: 150_018)
        #expect((sample.replicationState == .streaming) == streams)
    }

    @Test(arguments: [("waiting", "5", 5), ("waiting", "3", 4), ("streaming", "5", 4)] as [(String, String, UInt32)])
    func `replay can be on a later timeline than an idle receiver`(status: String, control: String, timeline: UInt32)
        throws
    {
        let result = QueryResult(
            columns: ["recovering", "recovery_timeline", "receiver"],
            rows: [["t", control, #"{"status":"\#(status)","timeline":4}"#]])
        let sample = try PostgresMonitor.read(result, takenAt: .distantPast, serverVersion: 150_018)
        #expect(sample.timeline == Timeline(timeline))
    }
}
