import Contracts

/// Averages monitor's samples since the last report.
struct ReportBuilder: Sendable {
    private struct Row: Hashable {
        var app: String
        var incarnation: UInt64
    }

    /// Samples that count for the next smoothed mean, too.
    private static let keptSamples = 6
    /// About so many means make ``ownLoad``.
    private static let ownLoadReports = 256

    private var samples: [LoadMatrix] = []
    /// Parts per million of the processors.
    private var ownLoad = 0
    /// Consecutive samples that contain each app in its incarnation.
    private var sampleCounts: [Row: Int] = [:]
    private var latest: LoadMatrix?
    /// Whether the newest sample says that the device is short of memory.
    private(set) var lacksMemory = false
    /// The time of the newest sample.
    private var sampledAt: Int64?
    /// Milliseconds between the last samples.
    private var gaps = [Int64](repeating: 0, count: 8)

    /// Adds a sample.
    /// - Throws: ``ByteCodingError`` if a report can't contain it.
    mutating func add(_ sample: LoadMatrix, now: Int64) throws {
        let sample = try LoadMatrix(encoded: sample.encoded)
        var continued: [Row: Int] = [:]
        for row in sample.apps.map({ Row(app: $0.app, incarnation: $0.incarnation) }) {
            continued[row] = sampleCounts[row, default: 0] + 1
        }
        sampleCounts = continued
        if samples.count == GossipLimits.samples { samples.removeFirst() }
        samples.append(sample)
        gaps = gaps.dropFirst() + [now - (sampledAt ?? now)]
        sampledAt = now
        lacksMemory = sample.slowness?.causes.contains(.memory) == true
    }

    /// Whether monitor still measures. The gaps show its interval, which is a setting, and how slow Docker is. A single long one was a failure.
    func hasRecentSample(now: Int64) -> Bool {
        guard let sampledAt else { return false }
        let interval = min(gaps.sorted(by: >)[1], GossipLimits.sampleInterval)
        return now - sampledAt < max(GossipLimits.sampleAge, 2 * interval)
    }

    /// The load to report now. Nil without a recent sample.
    ///
    /// - Parameter isSmoothed: for a quiet site, where a single peak must be no news.
    mutating func load(now: Int64, isSmoothed: Bool = false) -> LoadMatrix? {
        guard hasRecentSample(now: now) else {
            samples = []
            return nil
        }
        guard let newest = samples.last else { return latest }
        var mean = newest
        mean.device = Self.mean(samples.map(\.device))
        // The first sample of a new placement is incomplete and would mislead the plan.
        mean.apps = means(of: newest.apps, in: \.apps).filter {
            sampleCounts[Row(app: $0.app, incarnation: $0.incarnation), default: 0] >= 2
        }
        mean.services = means(of: newest.services, in: \.services)
        if isSmoothed { mean.device.cpu = mean.device.cpu.map { steadied($0, services: mean.services) } }
        samples = samples.suffix(isSmoothed ? Self.keptSamples : 0)
        latest = mean
        return mean
    }

    /// The last load again, for a report while monitor sends nothing; nil if there never was one.
    func repeatedLoad(now: Int64) -> LoadMatrix? {
        guard var load = latest, let sampledAt else { return nil }
        // Leases and the site's time of day count from the timestamp.
        load.timestamp &+= now - sampledAt
        return load
    }

    /// The device's processor load, in which Poise's own services count with a long mean. Their health checks are no news. And on a slow
    /// device the work for one report and its block must not be the reason for the next.
    private mutating func steadied(_ device: Int, services: [AppScore]) -> Int {
        let now = services.reduce(0) { $0 + ($1.score.cpu ?? 0) }
        ownLoad += (now - ownLoad) / Self.ownLoadReports
        return max(0, device - now) + ownLoad
    }

    private func means(of rows: [AppScore], in list: (LoadMatrix) -> [AppScore]) -> [AppScore] {
        var scores: [Row: [Score]] = [:]
        for sample in samples {
            for row in list(sample) {
                scores[Row(app: row.app, incarnation: row.incarnation), default: []].append(row.score)
            }
        }
        return rows.map { row in
            var row = row
            row.score = Self.mean(scores[Row(app: row.app, incarnation: row.incarnation)] ?? [])
            return row
        }
    }

    /// The rounded mean of the known values; nil if there is none.
    static func mean(_ scores: [Score]) -> Score {
        func mean(_ figures: [Int]) -> Int? {
            figures.isEmpty ? nil : (figures.reduce(0, +) + figures.count / 2) / figures.count
        }
        return Score(
            cpu: mean(scores.compactMap(\.cpu)), ram: mean(scores.compactMap(\.ram)),
            disk: mean(scores.compactMap(\.disk)), network: mean(scores.compactMap(\.network)))
    }
}

/// Which reports a device of a quiet site sends: those with news, all while the chain waits for them, and seldom one without news.
struct ReportSchedule: Sendable {
    /// Scores that differ by less than this from the last report's are no news, in parts per million.
    private static let tolerance = Score(cpu: 10_000, ram: 2_000, disk: 20_000, network: 20_000)
    /// Milliseconds for each device of the site between two reports that only have other figures. So the site gets two a second at most.
    private static let share: Int64 = 500

    /// Until when it answers a call, monotonic milliseconds.
    var answersUntil = Int64.min
    private var last: (report: Report, at: Int64)?

    /// Whether to send this report.
    ///
    /// - Parameters:
    ///   - site: nil unless the site is quiet.
    ///   - pause: milliseconds after the last report in which only other facts are sent, even if the chain waits.
    mutating func take(_ report: Report, _ site: QuietSite?, pause: Int64 = 0, now: Int64) -> Bool {
        if let last, now - last.at < pause, report.news(after: last.report, tolerance: Self.tolerance) != .facts {
            return false
        }
        if let site, let last, now >= answersUntil, now - last.at < site.reportInterval {
            switch report.news(after: last.report, tolerance: Self.tolerance) {
            case .facts: break
            case .load: if now - last.at < Self.share * Int64(site.devices.count) { return false }
            case nil: return false
            }
        }
        last = (report, now)
        return true
    }
}
