package import ClusterModel

/// A line of pg_waldump: `rmgr: Heap len (rec/tot): 61/61, tx: 726, lsn: 0/01526B40, prev 0/01526B00, desc: INSERT off 2`.
package struct DumpedRecord: Hashable, Sendable {
    package let manager: Substring
    package let transaction: UInt32
    package let position: LSN
    /// The first word of the description, and the rest of it.
    package let verb: Substring
    package let rest: Substring

    package init?(_ line: String) {
        guard line.hasPrefix("rmgr: "), let tail = line[...].text(after: ", tx:"),
            let id = Decimal.number(tail.drop { $0 == " " }.prefix { $0 != "," }, as: UInt32.self),
            let position = tail.text(after: ", lsn: ").flatMap({ LSN(text: $0.prefix { $0 != "," }) }),
            let description = tail.text(after: ", desc: ")
        else { return nil }
        manager = line.dropFirst(6).prefix { $0 != " " }
        transaction = id
        self.position = position
        verb = description.prefix { $0 != " " }
        rest = description.dropFirst(verb.count + 1)
    }

    /// The option of pg_waldump for the records that have a ``time``.
    package static let ofTransactions = ["--rmgr=Transaction"]

    /// The transaction that this record commits or aborts.
    package var ended: UInt32? {
        guard manager == "Transaction" else { return nil }
        return switch verb {
        case "COMMIT", "ABORT": transaction
        case "COMMIT_PREPARED", "ABORT_PREPARED": Decimal.number(rest.prefix { $0 != ":" }, as: UInt32.self)
        default: nil
        }
    }

    /// When a transaction ended or was prepared: `COMMIT 2026-12-20 01:13:32.903980 UTC; ...`, `COMMIT_PREPARED 732: 2026-...`,
    /// `PREPARE gid any text: 2026-...`.
    package var time: WallTime? {
        guard ended != nil || manager == "Transaction" && verb == "PREPARE" else { return nil }
        var text = rest
        // The name of a prepared transaction can be any text.
        while true {
            let written = text.prefix { $0 != ";" }
            if written.hasSuffix(" UTC"), let time = WallTime.parse(String(written.dropLast(4)))?.time { return time }
            guard let later = text.text(after: ": ") else { return nil }
            text = later
        }
    }
}

extension Substring {
    /// The text behind a mark. Compares bytes, because there may be millions of lines.
    func text(after mark: String) -> Substring? {
        let mark = mark.utf8
        var rest = utf8[...]
        while let start = rest.firstIndex(of: mark.first ?? 0) {
            rest = rest[start...]
            if rest.starts(with: mark) { return Substring(rest.dropFirst(mark.count)) }
            rest = rest.dropFirst()
        }
        return nil
    }
}
