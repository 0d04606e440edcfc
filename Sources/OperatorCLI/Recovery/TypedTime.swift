import ClusterModel
import Glibc
import PostgresControl
import Synchronization

/// Reads a time in the past as an operator types it, and writes it back with its time zone.
struct TypedTime: Sendable {
    /// The local time zone at a time in seconds since 1970: its offset from UTC in seconds, and its abbreviation.
    var zone: @Sendable (Int64) -> (offset: Int64, name: String)

    /// With this host's time zone, or that of the variable `TZ`.
    static let local = TypedTime(named: nil)

    /// The C library knows one zone at a time.
    private static let zoneLock = Mutex(())

    /// What PostgreSQL takes these for, in hours from UTC. Ambiguous ones, such as CST and IST, are left out.
    private static let abbreviations: [String: Int64] = [
        "utc": 0, "gmt": 0, "z": 0, "wet": 0, "west": 1, "bst": 1, "cet": 1, "cest": 2, "eet": 2, "eest": 3, "msk": 3,
        "sast": 2,
        "sgt": 8, "hkt": 8, "jst": 9, "kst": 9, "aest": 10, "aedt": 11, "nzst": 12, "nzdt": 13, "edt": -4, "est": -5,
        "cdt": -5,
        "mdt": -6, "mst": -7, "pdt": -7, "pst": -8,
    ]
    private static let months = ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"]
    private static let weekdays = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"]
    private static let day: Int64 = 86_400
    private static let units: [(names: [String], seconds: Int64)] = [
        (["s", "sec", "secs", "second", "seconds"], 1), (["m", "min", "mins", "minute", "minutes"], 60),
        (["h", "hour", "hours"], 3600), (["d", "day", "days"], day),
    ]

    /// Accepts `2026-01-31 10:00:00+01`, `10:00 CET`, `10:00 Europe/Berlin`, `yesterday 23:50`, `1 hour 15 minutes ago`, and what
    /// journalctl and `date` print: `Jan 31 10:00:00`, `Sat Jan 31 10:00:00 CET 2026`.
    func parse(_ typed: String, now: WallTime) throws -> WallTime {
        var words = typed.split(whereSeparator: \.isWhitespace).map(String.init)
        var reader = self
        if let name = words.last, name.first?.isLetter == true, name.contains("/") {
            guard !name.contains("."), Files.exists("/usr/share/zoneinfo/" + name) else {
                throw CommandFailure(
                    "this host does not know the time zone \(name): specify the offset from UTC", status: 2)
            }
            reader = TypedTime(named: words.removeLast())
        }
        words = words.map { $0.lowercased() }
        let time =
            words.last == "ago"
            ? Self.span(words.dropLast()).map { now + .seconds(-$0) }
            : try reader.clock(reader.numeric(words, now), now)
        guard let time else {
            throw CommandFailure(
                "'\(typed)' is not a time: use '2026-01-31 10:00:00+01', 10:00, 'yesterday 23:50' or '15 minutes ago'",
                status: 2)
        }
        return time
    }

    /// `2026-01-31 10:00:00+01:00 (2026-01-31 09:00:00 UTC)`
    func words(_ time: WallTime) -> String {
        let digits = time.microseconds % 1_000_000 == 0 ? 0 : 6
        let universal = time.iso8601(fractionDigits: digits, separator: " ", zone: " UTC")
        let offset = zone(time.seconds).offset
        if offset == 0 { return universal }
        let local = (time + .seconds(offset)).iso8601(fractionDigits: digits, separator: " ", zone: Self.text(offset))
        return "\(local) (\(universal))"
    }

    /// `+01:00`
    private static func text(_ offset: Int64) -> String {
        (offset < 0 ? "-" : "+") + WallTime(seconds: abs(offset)).iso8601().dropFirst(11).prefix(5)
    }

    /// The seconds in `1 hour 15 minutes` or `90s`.
    private static func span(_ words: ArraySlice<String>) -> Int64? {
        var rest = words.joined()[...]
        var total: Int64 = 0
        guard (2...100).contains(rest.count) else { return nil }
        while !rest.isEmpty {
            let digits = rest.prefix(while: \.isNumber)
            let name = rest.dropFirst(digits.count).prefix(while: \.isLetter)
            guard let count = UInt16(digits), let unit = units.first(where: { $0.names.contains(String(name)) }) else {
                return nil
            }
            total += Int64(count) * unit.seconds
            rest = rest.dropFirst(digits.count + name.count)
        }
        return total
    }

    /// Rewrites a weekday, the name of a month, AM and PM, which may come in any order, as `2026-01-31 22:00:00 zone`.
    private func numeric(_ typed: [String], _ now: WallTime) -> [String] {
        var words = typed.filter { !Self.weekdays.contains(String($0.prefix { $0 != "," })) }
        // A weekday alone would be a guess at the date.
        if words.count < typed.count, words.first?.contains(":") == true { return [] }
        func padded(_ number: Int) -> String { number < 10 ? "0\(number)" : "\(number)" }
        func take(_ isWanted: (String) -> Bool) -> String? {
            words.firstIndex(where: isWanted).map { words.remove(at: $0) }
        }
        if let half = take({ $0 == "am" || $0 == "pm" }) {
            guard let index = words.firstIndex(where: { $0.contains(":") }),
                let hour = Int(words[index].prefix { $0 != ":" }),
                (1...12).contains(hour)
            else { return [] }
            words[index] = padded(hour % 12 + (half == "pm" ? 12 : 0)) + words[index].drop { $0 != ":" }
        }
        guard let month = take(Self.months.contains).flatMap(Self.months.firstIndex) else { return words }
        guard let day = take({ $0.count <= 2 && $0.allSatisfy(\.isNumber) }).flatMap({ Int($0) }) else { return [] }
        let date = "-\(padded(month + 1))-\(padded(day))"
        // The journal omits the year. A date later than tomorrow is then last year's.
        let tomorrow = (now + .seconds(Self.day)).iso8601().prefix(10)
        let recent = (Int(tomorrow.prefix(4)) ?? 0) - (date > tomorrow.dropFirst(4) ? 1 : 0)
        return [(take { $0.count == 4 && $0.allSatisfy(\.isNumber) } ?? String(recent)) + date] + words
    }

    /// An optional day, a time of day, and an optional zone.
    private func clock(_ typed: [String], _ now: WallTime) throws -> WallTime? {
        var words = typed
        var abbreviation: String?
        if words.count > 1, let last = words.last, last.allSatisfy(\.isLetter) { abbreviation = words.removeLast() }
        // The host's own zone may use an abbreviation in another sense.
        let own = [0, 182].map { zone(now.seconds - $0 * Self.day).name.lowercased() }
        if let name = abbreviation, !own.contains(name) || name == "utc", let hours = Self.abbreviations[name] {
            words.append(Self.text(hours * 3600))
            abbreviation = nil
        }
        // A date and a time that are joined by a T are two words too.
        if let first = words.first, first.first?.isNumber == true {
            words.replaceSubrange(0...0, with: first.split(separator: "t").map(String.init))
        }
        let day = words.first?.contains(":") == false ? words.removeFirst() : "today"
        let time = (words.first?.dropFirst().first == ":" ? "0" : "") + words.joined()
        var date = day
        if let daysAgo = ["today", "yesterday"].firstIndex(of: day) {
            // The date is that of the zone in which the time is given.
            guard let zoned = WallTime.parse("2000-01-01 " + time),
                let plain = WallTime.parse("2000-01-01 " + time.prefix { $0.isNumber || ":.,".contains($0) })
            else { return nil }
            let offset = zoned.hasZone ? plain.time.seconds - zoned.time.seconds : zone(now.seconds).offset
            date = String((now + .seconds(offset - Int64(daysAgo) * Self.day)).iso8601().prefix(10))
        }
        guard let (parsed, hasZone) = WallTime.parse("\(date) \(time)") else { return nil }
        if hasZone { return abbreviation == nil ? parsed : nil }
        return try universal(parsed, abbreviation)
    }

    /// Converts a local time. Throws rather than guess when the clocks were changed at that time.
    private func universal(_ local: WallTime, _ abbreviation: String?) throws -> WallTime {
        let nearby = Set([-Self.day, Self.day].map { zone(local.seconds + $0).offset })
        let offsets = nearby.sorted(by: >).filter { offset in
            let found = zone(local.seconds - offset)
            return found.offset == offset && abbreviation.map { $0 == found.name.lowercased() } ?? true
        }
        if offsets.count == 1 { return local + .seconds(-offsets[0]) }
        let text = local.iso8601(fractionDigits: 0, separator: " ", zone: "")
        var problem = "\(text) does not exist in the time zone"
        if let abbreviation { problem = "\(abbreviation.uppercased()) is not this host's time zone at \(text)" }
        if offsets.count > 1 { problem = "\(text) occurs twice in the time zone" }
        throw CommandFailure(
            "\(problem): specify the offset from UTC, as in '\(text)\(offsets.first.map(Self.text) ?? "+HH:MM")'",
            status: 2)
    }
}

extension TypedTime {
    /// - Parameter name: that of a zone, such as `Europe/Berlin`; nil for the host's.
    fileprivate init(named name: String?) {
        self.init { seconds in
            Self.zoneLock.withLock { _ in
                let own = getenv("TZ").map { String(cString: $0) }
                func select(_ zone: String?) {
                    if name == nil { return }
                    if let zone { setenv("TZ", zone, 1) } else { unsetenv("TZ") }
                    tzset()
                }
                select(name)
                defer { select(own) }
                var time = time_t(seconds)
                var parts = tm()
                guard localtime_r(&time, &parts) != nil, let found = parts.tm_zone else { return (0, "UTC") }
                return (Int64(parts.tm_gmtoff), String(cString: found))
            }
        }
    }
}
