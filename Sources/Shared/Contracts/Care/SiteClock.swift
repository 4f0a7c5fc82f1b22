/// The site's time zone, as a table. So all devices come to the same local time, whatever their own time zones are.
public struct SiteClock: FieldCodable, Codable, Hashable {
    /// From a minute since 1970 on, local time is so many minutes ahead of UTC.
    public struct Change: FieldCodable, Codable, Hashable {
        public var from: Int64
        public var offset: Int64

        public init(from: Int64, offset: Int64) { (self.from, self.offset) = (from, offset) }

        public static let fields = ByteFields(Self.init, .value(\.from), .value(\.offset))

        public func validate() throws {
            guard !(-1_440...1_440).contains(offset) else { return }
            throw ByteCodingError.invalid(what: "the offset of a time zone", value: "\(offset) minutes")
        }
    }

    public static let changeLimit = 128

    /// Such as `Europe/Berlin`. Empty until the site has one: then it is UTC.
    public var name: String
    /// In the order of time.
    public var changes: [Change]

    public init(name: String = "", changes: [Change] = []) { (self.name, self.changes) = (name, changes) }

    public static let fields = ByteFields(
        Self.init, .text(\.name, "a time zone", limit: 64),
        .list(\.changes, "the changes of a time zone", limit: changeLimit))

    public func offset(at minute: Int64) -> Int64 { changes.last { $0.from <= minute }?.offset ?? 0 }

    /// - Parameter time: milliseconds since 1970.
    public func local(_ time: Int64) -> LocalMinute { LocalMinute(time / 60_000 + offset(at: time / 60_000)) }

    /// `2026-05-01 03:00:59`
    public func text(_ time: Int64) -> String { "\(local(time)):\(LocalMinute.two(max(0, time) / 1_000 % 60))" }
}

/// A minute as a calendar and a clock show it.
public struct LocalMinute: Hashable, Sendable, CustomStringConvertible {
    public let year, month, day: Int64
    /// 0 is Sunday.
    public let weekday: Int64
    /// Since midnight.
    public let minutes: Int64

    /// - Parameter count: minutes since 1970 began.
    public init(_ count: Int64) {
        let (days, rest) = min(max(0, count), 1 << 31).quotientAndRemainder(dividingBy: 1_440)
        func leapDays(before year: Int64) -> Int64 { (year - 1) / 4 - (year - 1) / 100 + (year - 1) / 400 }
        func start(_ year: Int64) -> Int64 { (year - 1_970) * 365 + leapDays(before: year) - leapDays(before: 1_970) }
        var year = 1_970 + days / 365
        while start(year) > days { year -= 1 }
        let lengths = [31, start(year + 1) - start(year) - 337, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31]
        var (month, day) = (0, days - start(year))
        while day >= lengths[month] { (month, day) = (month + 1, day - lengths[month]) }
        (self.year, self.month, self.day) = (year, Int64(month) + 1, day + 1)
        (weekday, minutes) = ((days + 4) % 7, rest)
    }

    /// `2026-05-01 03:00`
    public var description: String { "\(year)-\(Self.two(month))-\(Self.two(day)) \(Self.time(minutes))" }

    /// `03:00`
    public static func time(_ minutes: Int64) -> String { "\(two(minutes / 60)):\(two(minutes % 60))" }

    fileprivate static func two(_ number: Int64) -> String { number < 10 ? "0\(number)" : "\(number)" }
}

/// The times of a job, as cron reads them: minute, hour, day of the month, month, day of the week.
public struct CronSchedule: Hashable, Sendable {
    private static let words = [
        "@hourly": "0 * * * *", "@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@weekly": "0 0 * * 0",
        "@monthly": "0 0 1 * *", "@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *",
    ]
    private static let months = ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"]
    private static let weekdays = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"]

    /// For each of the five fields, a bit for each value.
    private let sets: [UInt64]
    /// Whether each field begins with a star.
    private let isOpen: [Bool]

    public init?(_ text: String) {
        let fields = (Self.words[text] ?? text).lowercased().split { $0 == " " || $0 == "\t" }
        let ranges = [0...59, 0...23, 1...31, 1...12, 0...7]
        let names = [[], [], [], Self.months, Self.weekdays]
        guard fields.count == 5, text.utf8.allSatisfy({ $0 < 0x80 }) else { return nil }
        var sets = (0..<5).compactMap { Self.set(fields[$0], ranges[$0], names[$0]) }
        guard sets.count == 5 else { return nil }
        sets[4] |= sets[4] >> 7
        (self.sets, isOpen) = (sets, fields.map { $0.hasPrefix("*") })
    }

    private static func set(_ field: Substring, _ all: ClosedRange<Int>, _ names: [String]) -> UInt64? {
        var set: UInt64 = 0
        for entry in field.split(separator: ",", omittingEmptySubsequences: false) {
            let parts = entry.split(separator: "/", omittingEmptySubsequences: false)
            let words = parts[0].split(separator: "-", omittingEmptySubsequences: false)
            var ends = words.compactMap { word in
                Int(word) ?? names.firstIndex(of: String(word)).map { $0 + all.lowerBound }
            }
            guard parts[0] == "*" || ends.count == words.count, parts.count <= 2, words.count <= 2 else { return nil }
            if parts[0] == "*" { ends = [all.lowerBound] }
            if ends.count == 1 { ends.append(parts[0] == "*" || parts.count == 2 ? all.upperBound : ends[0]) }
            guard let step = parts.count == 2 ? Int(parts[1]) : 1, (1...all.count).contains(step),
                ends.allSatisfy(all.contains), ends[0] <= ends[1]
            else { return nil }
            for value in stride(from: ends[0], through: ends[1], by: step) { set |= 1 << UInt64(value) }
        }
        return set
    }

    private func has(_ field: Int, _ value: Int64) -> Bool { sets[field] >> UInt64(value) & 1 == 1 }

    /// The first of its times after one local minute, up to another one.
    public func first(after start: Int64, through end: Int64) -> Int64? {
        var minute = start + 1
        while minute <= end {
            let time = LocalMinute(minute)
            let (isDay, isWeekday) = (has(2, time.day), has(4, time.weekday))
            // If both kinds of days are named, each of them counts.
            guard has(3, time.month), isOpen[2] || isOpen[4] ? isDay && isWeekday : isDay || isWeekday else {
                minute += 1_440 - time.minutes
                continue
            }
            if has(1, time.minutes / 60), has(0, time.minutes % 60) { return minute }
            minute += 1
        }
        return nil
    }

    /// Whether one of its times has come after one minute of UTC, up to another one.
    ///
    /// When summer time begins or ends, a job with fixed hours runs once, also if its time is left out or comes twice.
    public func isDue(after last: Int64, through now: Int64, _ clock: SiteClock) -> Bool {
        let offset = clock.offset(at: now)
        guard !isOpen[1] else { return first(after: last + offset, through: now + offset) != nil }
        // The latest local time so far is the one before a change, until the clock has passed it again.
        let before = clock.changes.last { $0.from <= last }.map { $0.from - 1 + clock.offset(at: $0.from - 1) }
        return first(after: max(last + clock.offset(at: last), before ?? 0), through: now + offset) != nil
    }
}
