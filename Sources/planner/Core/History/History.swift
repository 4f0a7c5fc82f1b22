public import Contracts
import Identity

/// The load of devices and apps over the last year, and what has happened, in constant space: recent times in fine steps, older ones in
/// coarse steps. It follows from the blocks, and between those of a quiet site from the newest reports.
public struct History: Sendable {
    /// A length of time and its steps.
    public enum Span: Int, CaseIterable, Sendable {
        case hour, day, month, year

        /// Milliseconds.
        public var step: Int64 { [10_000, 300_000, 7_200_000, 86_400_000][rawValue] }
        public var count: Int { [360, 288, 372, 366][rawValue] }
        public init?(name: String) {
            guard let span = Self.allCases.first(where: { "\($0)" == name }) else { return nil }
            self = span
        }
    }

    /// Figures at most: those of 200 devices and 2,000 apps, and some that are gone. Each needs 3 KB.
    static let seriesLimit = 5_000
    static let eventLimit = 500

    public typealias Event = SiteEvent

    /// The last block that is in it.
    public private(set) var height: UInt64 = 0
    /// Block time of the newest figures.
    public private(set) var time: Int64 = 0
    /// By names such as `cpu/attic` and `app/counter`.
    private var series: [String: Series] = [:]
    /// Oldest first.
    public private(set) var events: [Event] = []
    private var places = Places()
    private var clock = TimeOfDay()
    /// By how much block time was behind the time of day, from each block with an event on. Oldest first.
    private var lags: [(since: Int64, milliseconds: Int64)] = []

    public init() {}

    /// Adds a block. One that was added before changes nothing.
    ///
    /// - Parameter signers: see ``SiteState/signers``.
    public mutating func add(_ committed: CommittedBlock, isQuiet: Bool = false, signers: [OperatorKey] = []) {
        guard committed.height > height, let block = try? Block.decode(committed.block) else { return }
        height = committed.height
        let reports = block.body.reports.compactMap { message in
            (try? Report(encoded: message.payload.bytes)).map { (sender: message.sender, report: $0) }
        }
        advance(to: block.header.time, clocks: reports.map { ($0.sender, $0.report.load.timestamp) })
        note(block.body.plan.preemptions.map { ($0.app, "\($0.app) is stopped: \($0.claimant) needs its memory") })
        var called: [NodeID] = []
        for message in block.body.transactions {
            guard let transaction = try? Transaction(encoded: message.payload.bytes) else { continue }
            if case .call(let call) = transaction { called.append(call.node) }
            let signer = Self.signer(of: transaction, among: signers).map { ", with \($0)" } ?? ""
            note(places.changes(by: transaction, of: message.sender).map { ($0.subject, $0.text + signer) })
        }
        for (sender, report) in reports {
            note(places.heard(report, of: sender, at: isQuiet ? nil : time))
            add(report)
        }
        for node in called { places.call(node, at: time) }
        note(places.silent(at: time))
    }

    private mutating func advance(to blockTime: Int64, clocks: [(node: NodeID, time: Int64)]) {
        let outage = clock.advance(to: blockTime, elapsed: max(0, blockTime - time), reports: clocks)
        time = max(time, blockTime)
        if let outage { note([("", "the cluster was down for about \(SiteState.words(outage))")]) }
    }

    private static func signer(of transaction: Transaction, among keys: [OperatorKey]) -> String? {
        guard case .order(let signed) = transaction, !keys.isEmpty else { return nil }
        let bytes = signed.order.signedBytes
        let name = keys.first { $0.key.verifies(signed.signature, of: bytes) }?.name
        return name.map { $0 == OperatorKey.foundingName ? "the founding key" : "the key of \($0)" }
    }

    /// Adds the figures of a quiet site between two blocks.
    ///
    /// - Parameter state: ``PlannerMachine/shownState``.
    public mutating func add(figuresOf state: SiteState) {
        guard state.height == height, state.time > time else { return }
        advance(to: state.time, clocks: [])
        for member in state.members {
            guard let record = state.nodes[member.id], !record.absent, let report = record.report else { continue }
            add(report)
        }
        note(places.silent(at: time))
    }

    private mutating func note(_ new: [(subject: String, text: String)]) {
        events += new.map { Event(time: clock.now, subject: $0.subject, text: $0.text) }
        if events.count > Self.eventLimit { events.removeFirst(events.count - Self.eventLimit) }
        guard !new.isEmpty, abs(clock.now - timeOfDay(at: time)) >= 1_000 else { return }
        lags = lags.suffix(Self.eventLimit - 1) + [(time, clock.now - time)]
    }

    /// The time of day of a block in which something has happened.
    public func timeOfDay(at blockTime: Int64) -> Int64 {
        blockTime + (lags.last { $0.since <= blockTime }?.milliseconds ?? 0)
    }

    private mutating func add(_ report: Report) {
        let load = report.load
        set("cpu/\(report.name)", load.device.cpu.map { $0 / 1_000 })
        set("memory/\(report.name)", (load.condition?.memoryUsed.map(Int.init) ?? load.device.ram).map { $0 / 1_000 })
        set("disk/\(report.name)", load.condition?.diskUsed.map { Int($0) / 1_000 })
        set("temperature/\(report.name)", load.condition?.temperature.map { max(0, Int($0) / 100) })
        for app in load.apps {
            set("app/\(app.app)", app.score.cpu.map { $0 * load.capacity.cpuMillicores / 1_000_000 })
            set("app-memory/\(app.app)", app.score.ram.map { $0 * Int(load.capacity.ramBytes / 1_000_000) / 1_000_000 })
        }
    }

    private mutating func set(_ name: String, _ value: Int?) {
        guard let value else { return }
        if series[name] == nil, series.count >= Self.seriesLimit {
            // The one that was changed longest ago makes room, if it is old.
            guard let oldest = series.min(by: { $0.value.time < $1.value.time }),
                time - oldest.value.time > Span.day.step
            else { return }
            series[oldest.key] = nil
        }
        series[name, default: Series()].add(UInt16(clamping: min(value, 65_534)), at: time)
    }

    /// The values of each figure in a span, oldest first. A missing one is nil.
    ///
    /// - Parameter app: of all apps only this one; none if it is empty.
    public func values(_ span: Span, app: String? = nil) -> [String: [UInt16?]] {
        let wanted = series.filter { name, _ in
            guard let app, name.hasPrefix("app") else { return true }
            return name == "app/\(app)" || name == "app-memory/\(app)"
        }
        return wanted.mapValues { $0.values(span, until: time) }
    }

    /// Milliseconds of block time between two writes: an hour, and more for over 1 MB. So a large site doesn't wear out its disks faster.
    public var storeInterval: Int64 { 3_600_000 * Int64(1 + series.count / 350) }

    /// The time of day at which the newest value of a span begins.
    public func end(_ span: Span) -> Int64 { max(time, clock.now) - time % span.step }
}

/// One figure over all spans.
private struct Series: ByteCodable {
    /// Values of one span by the number of their step, which begins anew after the last place.
    private struct Ring {
        var values: [UInt16]
        /// The step that is being filled, and the sum and number of its values.
        var step: Int64 = 0
        var sum: UInt64 = 0
        var count: UInt32 = 0
    }

    private static let none = UInt16.max
    private var rings = History.Span.allCases.map { Ring(values: Array(repeating: Self.none, count: $0.count)) }
    private(set) var time: Int64 = 0

    init() {}

    mutating func add(_ value: UInt16, at time: Int64) {
        self.time = time
        for span in History.Span.allCases {
            let step = time / span.step
            if rings[span.rawValue].step != step { clear(span, after: rings[span.rawValue].step, upTo: step) }
            rings[span.rawValue].sum += UInt64(value)
            rings[span.rawValue].count += 1
            let mean = rings[span.rawValue].sum / UInt64(rings[span.rawValue].count)
            rings[span.rawValue].values[Int(step % Int64(span.count))] = UInt16(mean)
        }
    }

    private mutating func clear(_ span: History.Span, after last: Int64, upTo step: Int64) {
        for skipped in max(last + 1, step - Int64(span.count) + 1)...max(last + 1, step) {
            rings[span.rawValue].values[Int(skipped % Int64(span.count))] = Self.none
        }
        rings[span.rawValue].step = step
        rings[span.rawValue].sum = 0
        rings[span.rawValue].count = 0
    }

    func values(_ span: History.Span, until time: Int64) -> [UInt16?] {
        let ring = rings[span.rawValue]
        let end = time / span.step
        return (0..<Int64(span.count)).map { index in
            let step = end - Int64(span.count) + 1 + index
            guard step <= ring.step, step > ring.step - Int64(span.count), step >= 0 else { return nil }
            let value = ring.values[Int(step % Int64(span.count))]
            return value == Self.none ? nil : value
        }
    }

    func encode(to writer: inout ByteWriter) {
        writer.integer(time)
        for ring in rings {
            writer.values(ring.step, ring.sum, ring.count)
            for value in ring.values { writer.integer(value) }
        }
    }

    init(from reader: inout ByteReader) throws {
        time = try reader.integer()
        for index in rings.indices {
            (rings[index].step, rings[index].sum) = (try reader.integer(), try reader.integer())
            rings[index].count = try reader.integer()
            for place in rings[index].values.indices { rings[index].values[place] = try reader.integer() }
        }
    }
}

extension History: ByteCodable {
    private static let domain = "poise/history/1"

    public func encode(to writer: inout ByteWriter) {
        writer.text(Self.domain)
        writer.values(height, time)
        let names = series.keys.sorted()
        writer.texts(names)
        for name in names { if let figure = series[name] { writer.value(figure) } }
        writer.integer(UInt32(events.count))
        for event in events {
            writer.integer(event.time)
            writer.text(event.subject)
            writer.text(event.text)
        }
        writer.value(places)
        writer.values(clock.now, UInt32(lags.count))
        for lag in lags { writer.values(lag.since, lag.milliseconds) }
    }

    public init(from reader: inout ByteReader) throws {
        try reader.domain(Self.domain)
        height = try reader.integer()
        time = try reader.integer()
        let names = try reader.texts("the figures", limit: Self.seriesLimit, each: 255)
        for name in names { series[name] = try reader.value() }
        for _ in 0..<min(Self.eventLimit, Int(try reader.integer(UInt32.self))) {
            events.append(
                Event(
                    time: try reader.integer(), subject: try reader.text("an event's subject", limit: 255),
                    text: try reader.text("an event", limit: 8_192)))
        }
        places = try reader.value()
        // The files of earlier releases end here.
        guard reader.remaining > 0 else { return }
        clock.now = try reader.integer()
        for _ in 0..<min(Self.eventLimit, Int(try reader.integer(UInt32.self))) {
            lags.append((try reader.integer(), try reader.integer()))
        }
    }
}
