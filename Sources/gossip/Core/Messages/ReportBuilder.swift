import Contracts

/// Averages monitor's samples since the last report.
struct ReportBuilder: Sendable {
    private struct Row: Hashable {
        var app: String
        var incarnation: UInt64
    }

    private var samples: [LoadMatrix] = []
    /// Consecutive samples that contain each app in its incarnation.
    private var sampleCounts: [Row: Int] = [:]
    private var latest: LoadMatrix?
    /// The time of the newest sample.
    private var sampledAt: Int64?
    /// Milliseconds between the last three samples.
    private var gaps: (earlier: Int64, last: Int64) = (0, 0)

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
        gaps = (gaps.last, now - (sampledAt ?? now))
        sampledAt = now
    }

    /// Whether monitor still measures. Its interval is a setting, which the gaps show. A single long one was a failure.
    func hasRecentSample(now: Int64) -> Bool {
        guard let sampledAt else { return false }
        let interval = min(gaps.earlier, gaps.last, GossipLimits.sampleInterval)
        return now - sampledAt < max(GossipLimits.sampleAge, 2 * interval)
    }

    /// The load to report now. Nil without a recent sample: then other nodes treat this node as absent.
    mutating func load(now: Int64) -> LoadMatrix? {
        guard hasRecentSample(now: now) else {
            samples = []
            latest = nil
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
        samples = []
        latest = mean
        return mean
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
