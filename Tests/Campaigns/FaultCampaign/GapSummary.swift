import ClusterHarness
import ClusterModel

/// The time without writes over the rounds of one fault on one store, in seconds.
struct GapSummary {
    let fault: String
    let store: StoreKind
    let rounds: Int
    let failed: Int
    let median: Double
    let shortest: Double
    let longest: Double

    /// One for each stall, and for each other fault that had several rounds, in the order of the runs. A round that
    /// failed counts too, unless no client ever wrote in it.
    static func all(of records: [RunRecord]) -> [GapSummary] {
        let measured = records.filter { !$0.acknowledgements.isEmpty }
        var result: [GapSummary] = []
        for record in measured {
            if result.contains(where: { $0.fault == record.fault.name && $0.store == record.store }) { continue }
            let own = measured.filter { $0.fault.name == record.fault.name && $0.store == record.store }
            guard own.count > 1 || record.fault.group == .stall else { continue }
            let gaps = own.map(\.longestGap).sorted()
            let lower = gaps[(gaps.count - 1) / 2]
            let upper = gaps[gaps.count / 2]
            result.append(
                GapSummary(
                    fault: record.fault.name, store: record.store, rounds: own.count,
                    failed: own.count { $0.outcome == .failed }, median: (lower + upper) / 2, shortest: gaps[0],
                    longest: gaps[gaps.count - 1]))
        }
        return result
    }

    /// A line for the terminal and the page.
    var line: String {
        "\(fault), \(store.rawValue): median \(milliseconds(median)) ms without writes "
            + "(\(milliseconds(shortest)) to \(milliseconds(longest))); rounds: \(rounds), failed: \(failed)"
    }

    var json: JSONValue {
        var object = JSONObject()
        object["fault"] = .string(fault)
        object["store"] = .string(store.rawValue)
        object["rounds"] = .integer(Int64(rounds))
        object["failed"] = .integer(Int64(failed))
        object["median_ms"] = .integer(Int64(milliseconds(median)))
        object["shortest_ms"] = .integer(Int64(milliseconds(shortest)))
        object["longest_ms"] = .integer(Int64(milliseconds(longest)))
        return .object(object)
    }
}
