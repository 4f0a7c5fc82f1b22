import Contracts

/// The least that a load has been for a while. It tells bursts from a load that lasts.
struct EarlierLoad: FieldCodable, Hashable {
    /// The least load of the last one to two periods; zero in the first period.
    private(set) var value = Resources()
    /// The least load of the present period, and the block time in milliseconds at which that began.
    private(set) var next: Resources
    private(set) var time: Int64

    static let fields = ByteFields(Self.init(value:next:time:), .value(\.value), .value(\.next), .value(\.time))

    /// Notes a load that has held between two blocks.
    mutating func record(_ load: Resources, from start: Int64, to end: Int64, period: Int64) {
        value = value.map(load) { min($0, $1) }
        next = next.map(load) { min($0, $1) }
        if end - start >= period {
            self = EarlierLoad(value: load, next: load, time: end)
        } else if end - time >= period {
            self = EarlierLoad(value: next, next: load, time: start)
        }
    }
}

/// Bursts of load, which cause no move. Since format 4.
///
/// A mean alone doesn't hide a burst: it begins with the first sample, which is taken while the app starts, and it
/// stays high after the end. So only that part of it counts which has been there for a while, and still is.
extension SiteState {
    /// Milliseconds for which a load must last.
    var burstTime: Int64 { parameters.coolDown / 2 }

    /// At the start of a block.
    ///
    /// - Parameter start: block time of the parent.
    mutating func recordLoads(since start: Int64) {
        let end = time
        let period = burstTime
        func updated(_ earlier: EarlierLoad?, mean: Resources, newest: Resources) -> EarlierLoad {
            // A short dip doesn't end a load.
            let load = mean.map(newest) { max($0, $1) }
            var earlier = earlier ?? EarlierLoad(next: load, time: start)
            earlier.record(load, from: start, to: end, period: period)
            return earlier
        }
        for id in memberIDs {
            guard let record = nodes[id], let mean = record.steadyBase?.mean else { continue }
            let earlier = updated(record.earlierBase, mean: mean, newest: newestBase(of: record))
            nodes[id]?.earlierBase = earlier
        }
        for app in apps.values where app.phase.isPlaced {
            guard let mean = app.steadyDemand, let newest = app.demand else { continue }
            let hasJustStarted = start - app.since < period
            let earlier = updated(app.earlierDemand, mean: hasJustStarted ? newest : mean, newest: newest)
            if earlier != app.earlierDemand { apps[app.name]?.earlierDemand = earlier }
        }
    }

    /// The part of an app's steady demand that has not lasted.
    func burst(of app: AppRecord) -> Resources {
        guard supports(.bursts), let mean = app.steadyDemand, let newest = app.demand else { return Resources() }
        return app.condition?.kind == .starting ? mean : Self.burst(in: mean, newest: newest, app.earlierDemand)
    }

    /// The same for a node's load without its apps.
    func burst(on node: NodeID) -> Resources {
        guard supports(.bursts), let record = nodes[node], let mean = record.steadyBase?.mean else {
            return Resources()
        }
        return Self.burst(in: mean, newest: newestBase(of: record), record.earlierBase)
    }

    private static func burst(in mean: Resources, newest: Resources, _ earlier: EarlierLoad?) -> Resources {
        let lasting = newest.map(earlier?.value ?? Resources()) { min($0, $1) }
        return mean.map(lasting) { max(0, $0 - $1) }
    }

    func newestBase(of record: NodeRecord) -> Resources {
        guard let load = record.report?.load else { return Resources() }
        return Resources(load) { apps[$0] != nil }
    }
}
