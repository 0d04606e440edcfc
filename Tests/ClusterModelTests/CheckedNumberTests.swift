import ClusterModel
import Glibc
import Testing

/// What others write is a number of the right kind or none, and reckoning with it never goes beyond the type's ends.
@Suite struct CheckedNumberTests {
    // MARK: - Terms

    @Test(
        arguments: [
            ("0.0", 0, 0), ("3.17", 3, 17), ("16777215.18446744073709551615", Fence.lastEra, .max),
        ] as [(String, UInt32, UInt64)])
    func `a term is read`(text: String, era: UInt32, number: UInt64) {
        #expect(Fence(text) == Fence(era: era, number: number))
    }

    @Test(arguments: [
        "16777216.1", "4294967294.1", "4294967295.1", "4294967296.1", "0.18446744073709551616", "+1.1", "1.+1", "-0.1",
        "1 .1", "1.1\n", "٣.١",
    ])
    func `a term that cannot exist is not read`(text: String) {
        #expect(Fence(text) == nil)
    }

    @Test(
        arguments: [
            (0, 1), (7, 8), (Fence.lastEra - 1, Fence.lastEra), (Fence.lastEra, Fence.lastEra), (.max, Fence.lastEra),
        ] as [(UInt32, UInt32)])
    func `eras are counted up to the last one`(era: UInt32, next: UInt32) {
        #expect(Fence.era(after: era) == next)
    }

    @Test(
        arguments: [
            (0, 0, true), (1000, 0, true), (1001, 0, false), (5, 4_000_000, true), (Fence.lastEra, Fence.lastEra, true),
            (Fence.lastEra + 1, Fence.lastEra, false), (.max, .max, false), (.max, 0, false),
        ] as [(UInt32, UInt32, Bool)])
    func `a term far above the store's era is not possible`(era: UInt32, store: UInt32, isPossible: Bool) {
        #expect(Fence(era: era, number: 1).isPossible(inStoreOfEra: store) == isPossible)
    }

    // MARK: - Timelines

    @Test(
        arguments: [
            (1, 1), ("7", 7), (4_294_967_294, 4_294_967_294), (0, nil), (-1, nil), (4_294_967_295, nil),
            (4_294_967_296, nil), (.integer(.max), nil), (1.5, nil), ("x", nil), ("", nil), (.null, nil), (nil, nil),
        ] as [(JSONValue?, UInt32?)])
    func `a timeline is read`(value: JSONValue?, number: UInt32?) {
        #expect(Timeline(stored: value)?.number == number)
    }

    @Test(
        arguments: [
            ("1", 1), ("4294967294", 4_294_967_294), ("0", nil), ("+1", nil), ("-1", nil), ("4294967295", nil),
            ("99999999999999999999", nil), ("", nil),
        ] as [(String, UInt32?)])
    func `a timeline's digits are read`(text: String, number: UInt32?) {
        #expect(Timeline(text: text)?.number == number)
    }

    @Test(
        arguments: [
            (1, 2, true), (1, 1001, true), (1, 1002, false), (5, 4, true), (5, 4_000_000_000, false),
            (4_294_967_290, .max, true), (.max, .max, true), (.max, 1, true),
        ] as [(UInt32, UInt32, Bool)])
    func `a timeline far ahead of ours is not possible`(own: UInt32, other: UInt32, isPossible: Bool) {
        #expect(Timeline(other).isPossible(after: Timeline(own)) == isPossible)
    }

    @Test func `timelines are counted up to the last one`() {
        #expect(Timeline(1).next == Timeline(2))
        #expect(Timeline(.max - 1).next == Timeline(.max) && Timeline(.max).next == Timeline(.max))
        #expect(Timeline(.max - 3).advanced(by: 8) == Timeline(.max))
        #expect(
            PromotionRecords(records: [Timeline(.max): .init(leader: "x", fence: Fence(era: 0, number: 1))])
                .next(after: Timeline(1)) == Timeline(.max))
    }

    // MARK: - Positions

    @Test(
        arguments: [
            (0, 0), (67_108_864, 67_108_864), ("67108864", 67_108_864), (.integer(1 << 60), 1 << 60),
            (.integer(1 << 60 + 1), nil), (.integer(.max), nil), (.integer(.min), nil), (-1, nil), (1e300, nil),
            ("9223372036854775808", nil), (true, nil), (nil, nil),
        ] as [(JSONValue?, UInt64?)])
    func `a position is read`(value: JSONValue?, bytes: UInt64?) {
        #expect(LSN(stored: value)?.bytes == bytes)
    }

    @Test(arguments: ["+1/0", "0/+1", "0/-1", "FFFFFFFFF/0", "0x1/0", " 1/0"])
    func `a text that is not a position is refused`(text: String) {
        #expect(LSN(text: text) == nil)
    }

    // MARK: - Addresses

    @Test(
        arguments: [
            ("pg1", "pg1", nil), ("pg1:1", "pg1", 1), ("10.0.0.1:65535", "10.0.0.1", 65_535), ("::1", "::1", nil),
            ("[::1]", "::1", nil), ("[fd00::1]:5432", "fd00::1", 5432), ("fe80::1%eth0", "fe80::1%eth0", nil),
            ("pg_1.example-net.org.:80", "pg_1.example-net.org.", 80),
        ] as [(String, String, Int?)])
    func `an address is read`(text: String, host: String, port: Int?) throws {
        let address = try #require(HostAddress(text))
        #expect(address.host == host && address.port == port)
        #expect(HostAddress(address.description) == address)
    }

    @Test(arguments: [
        "", ":", ":80", "pg1:", "pg1:0", "pg1:65536", "pg1:99999999999999999999", "pg1:+80", "pg1:-1", "pg1:8o", "[",
        "[]",
        "[]:80", "[::1", "[::1]80", "[pg1]:80", "[[::1]]:80", "::1]", "a b", "a\n", "a/b", "a@b", "a,b", "a%5B", "ä:80",
        "a\u{0}", "a:\u{301}80", String(repeating: "a", count: 256),
    ])
    func `an address without a usable host or port is refused`(text: String) {
        #expect(HostAddress(text) == nil)
    }

    @Test(
        arguments: [
            ("postgres://10.0.0.1:5432/postgres", "10.0.0.1", 5432, "/postgres"),
            ("postgres://[fd00::1]:5433/x", "fd00::1", 5433, "/x"),
            ("http://u:p@pg1:8008/patroni", "pg1", 8008, "/patroni"),
            ("http://pg1", "pg1", nil, ""), ("postgres://a,b:5432/x", "a", nil, "/x"),
            ("https://h?x=1", "h", nil, "?x=1"),
            ("http://u:p@x@h:1/", "h", 1, "/"),
        ] as [(String, String, Int?, String)])
    func `a URL is read`(text: String, host: String, port: Int?, path: String) throws {
        let url = try #require(ServiceURL(text))
        #expect(url.address.host == host && url.address.port == port && url.path == path)
    }

    @Test(arguments: [
        "", "pg1:5432", "http://", "http://[/", "http://[::1", "http://[::1]x", "http://h:70000/", "http://:80/",
        "://h",
        "http://127.0.0.1:65536/patroni", "http://%5B%5D/", "http://h/a b", "http://h/\r\nx: y", "http://u:p@/",
        "1://h",
    ])
    func `a URL without a usable host or port is refused`(text: String) {
        #expect(ServiceURL(text) == nil)
    }

    // MARK: - Times

    @Test func `sums of instants end at the first and the last instant`() {
        let last = Instant(nanoseconds: .max)
        let first = Instant(nanoseconds: .min)
        #expect(last + .seconds(1) == last && first - .seconds(1) == first)
        #expect(last + .seconds(Int64.max) == last && first + .seconds(Int64.min) == first)
        #expect(last - first > .zero && first - last < .zero)
        #expect(Instant.distantFuture + .seconds(Int64.max) > .distantFuture)
        #expect(WallTime(microseconds: .max) + .seconds(1) == WallTime(microseconds: .max))
        #expect(WallTime(microseconds: .max) - WallTime(microseconds: .min) > .zero)
        #expect(WallTime(seconds: .max) > WallTime(seconds: 0) && WallTime(seconds: .min) < WallTime(seconds: 0))
        for time in [WallTime(microseconds: .max), WallTime(microseconds: .min)] { #expect(!time.iso8601().isEmpty) }
    }

    @Test(
        arguments: [
            (.zero, .zero), (.seconds(30), .seconds(30)), (.seconds(Int64.max), .longest),
            (.seconds(Int64.min), .zero - .longest), (.milliseconds(Int64.max), .longest),
        ] as [(Duration, Duration)])
    func `an invented duration is limited to a century`(time: Duration, believed: Duration) {
        #expect(time.believable == believed)
        #expect((time.believable * 1_000_000 + .longest).nanosecondsClamped != 0)
    }

    // MARK: - Objects of any size

    @Test func `an object with 85,000 keys is changed quickly`() {
        func object(_ count: Int, _ value: JSONValue) -> JSONObject {
            JSONObject((0..<count).map { (key: "k\($0)", value: value) })
        }
        let many = object(85_000, 1)
        let took = processorTime {
            #expect(JSONObject().merging(many) == many)
            #expect(many.merging(object(85_000, .null)).isEmpty)
            #expect(many.merging(object(85_000, 2))["k84999"] == 2)
            #expect(JSONValue.object(many).isLooselyEqual(to: .object(many)))
        }
        // Searching all members for each of them took minutes.
        #expect(took < .seconds(20), "\(took)")
    }

    @Test func `keys are found, replaced and deleted in small and large objects`() {
        for count in [1, 15, 16, 17, 40] {
            var object = JSONObject((0..<count).map { (key: "k\($0)", value: .integer(Int64($0))) })
            object["k0"] = "first"
            object["new"] = true
            #expect(object["k0"] == "first" && object.keys.first == "k0" && object.keys.last == "new")
            object["k0"] = nil
            #expect(object["k0"] == nil && object["new"] == true && object.members.count == count)
            for index in 1..<max(count, 2) where count > 1 { #expect(object["k\(index)"] == .integer(Int64(index))) }
            let merged = object.merging(["new": .null, "k1": ["a": 1], "z": 1])
            #expect(merged["new"] == nil && merged["k1"]?["a"] == 1 && merged.keys.last == "z")
        }
    }

    @Test func `values are counted with all their contents, up to a limit`() {
        let object: JSONObject = ["a": 1, "b": ["c": 2, "d": [1, 2, ["e": 3]]]]
        #expect(object.memberCount(upTo: 100) == 8)
        #expect(object.memberCount(upTo: 3) >= 3)
    }
}

/// The processor time that this thread spends in the body. Other work on the machine does not add to it.
private func processorTime(_ body: () -> Void) -> Duration {
    func now() -> Duration {
        var time = timespec()
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
        return .seconds(time.tv_sec) + .nanoseconds(time.tv_nsec)
    }
    let start = now()
    body()
    return now() - start
}
