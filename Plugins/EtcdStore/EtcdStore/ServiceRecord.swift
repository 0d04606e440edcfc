import CResolver

/// A server named by an SRV record (RFC 2782).
struct ServiceRecord: Hashable, Sendable {
    var priority: UInt16
    var weight: UInt16
    var port: UInt16
    var target: String

    /// The SRV records in a DNS server's answer, best first; nil if the answer is invalid.
    static func parse(answer: [UInt8]) -> [ServiceRecord]? {
        answer.withUnsafeBufferPointer { bytes -> [ServiceRecord]? in
            var message = ns_msg()
            guard let start = bytes.baseAddress, ns_initparse(start, Int32(bytes.count), &message) == 0 else {
                return nil
            }
            var records: [ServiceRecord] = []
            // The sections are: question, answer, authority, additional.
            for index in 0..<Int32(message._counts.1) {
                var entry = ns_rr()
                guard ns_parserr(&message, ns_s_an, index, &entry) == 0 else { return nil }
                guard entry.type == ns_t_srv.rawValue, entry.rr_class == ns_c_in.rawValue else { continue }
                // Priority, weight and port have two bytes each; the target follows.
                guard entry.rdlength > 6, let data = entry.rdata else { return nil }
                var name = [CChar](repeating: 0, count: Int(NS_MAXDNAME))
                let length = ns_name_uncompress(start, start + bytes.count, data + 6, &name, name.count)
                guard length > 0, length <= entry.rdlength - 6 else { return nil }
                let record = ServiceRecord(
                    priority: UInt16(ns_get16(data)), weight: UInt16(ns_get16(data + 2)),
                    port: UInt16(ns_get16(data + 4)),
                    target: String(decoding: name.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self))
                // A single dot means that the service is not available.
                if record.target != ".", record.port > 0 { records.append(record) }
            }
            return records.sorted { ($0.priority, $1.weight) < ($1.priority, $0.weight) }
        }
    }
}
