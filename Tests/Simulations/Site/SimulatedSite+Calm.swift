import ConsensusCore
import PlannerCore
import SimulationKernel

/// Sites without faults, for benchmarks and for chains to look at.
extension SimulatedSite.Options {
    /// - Parameters:
    ///   - apps: how many run. One after the other is moved by the operator.
    ///   - delay: milliseconds that each message between devices takes.
    public static func calm(devices: Int, apps: Int = 0, delay: Int = 1) -> Self {
        var options = Self()
        options.devices = devices
        options.liars = 0
        options.faults = .none
        options.hasFixedMembers = true
        options.election = RaftElection.self
        options.calm = Calm(apps: apps, delay: delay)
        return options
    }
}

extension SimulatedSite {
    private static let timeBetweenMoves: Int64 = 30_000

    /// Starts a calm site. ``end()`` must follow.
    public func start() {
        scheduleRequests()
        scheduleMoves()
    }

    private func scheduleMoves() {
        time.after(Self.timeBetweenMoves) { [self] in
            moveAnApp()
            scheduleMoves()
        }
    }

    /// - Returns: the block of this height, as soon as the first device has committed it; nil if a rule was broken before.
    public func block(_ height: UInt64) -> CommittedBlock? {
        while devices[0].disk.blocks.count < height {
            guard checker.violations.isEmpty, time.runNext(until: .max) else { return nil }
        }
        return devices[0].disk.blocks[Int(height) - 1]
    }

    /// What the first device has stored of the site's founding.
    public var genesis: [UInt8]? { devices[0].disk.genesis }

    /// Runs until all devices have committed these blocks.
    /// - Returns: their times, and the traffic from the first to the last; nil if a rule was broken.
    public func measure(_ heights: ClosedRange<UInt64>) -> BlockLog? {
        blockLog = BlockLog()
        for last in [heights.lowerBound - 1, heights.upperBound] {
            blockLog?.resetTraffic()
            while blockLog?.commits(last) ?? 0 < devices.count {
                guard checker.violations.isEmpty, time.runNext(until: .max) else { return nil }
            }
        }
        return blockLog
    }
}
