import ClusterModel
import Testing

/// The fields of `status` and `promotions` on which an election depends.
struct ElectionRecordsTests {
    @Test func `the key status keeps the acknowledged position and the unfenced leader`() {
        let text =
            #"{"optime":90,"x_matriarch":{"acknowledged":{"system":"7","timeline":2,"lsn":80,"confirmed":{"a":90,"b":80}},"#
            + #""unfenced":{"name":"a","conn_url":"postgres://a/postgres","api_url":"http://a:8008/patroni"}}}"#
        let (status, problem) = ClusterStatus.read(Array(text.utf8))
        #expect(problem == nil && status?.storedValue().serialized() == text)
        #expect(status?.acknowledged?.toLead("A") == LSN(90) && status?.acknowledged?.toLead("c") == LSN(80))
        #expect(status?.acknowledged?.toVote("c") == .zero && status?.unfenced?.name == "a")
    }

    @Test(arguments: [#"{"acknowledged":{"system":"7","timeline":2,"lsn":-1}}"#, #"{"unfenced":[]}"#])
    func `a field that is not valid is reported`(own: String) {
        let (status, problem) = ClusterStatus.read(Array(#"{"optime":90,"x_matriarch":\#(own)}"#.utf8))
        #expect(status == ClusterStatus(optime: LSN(90)) && problem?.hasPrefix("status: x_matriarch") == true)
    }

    @Test(arguments: [nil, SyncState(), SyncState(leader: "a", quorum: 1, standbys: ["b", "c"])])
    func `a promotion keeps the sync that it replaced`(former: SyncState?) {
        var record = PromotionRecords.Record(leader: "b", fence: Fence(era: 0, number: 5))
        record.formerSync = former
        let records = PromotionRecords(records: [Timeline(2): record])
        #expect(PromotionRecords.read(Array(records.storedValue().serialized().utf8)).records == records)
    }
}
