import Contracts
import PlannerCore
import Simulation
import SimulationKernel

/// The traffic of a block, and the time until it is committed, in a site without faults.
struct ChainFigures: Codable, Sendable {
    struct Latency: Codable, Sendable {
        /// One-way delays.
        var median: Double
        var most: Double

        init(_ sorted: [Int64]) {
            func delays(_ value: Int64?) -> Double { Double(value ?? 0) / Double(ChainFigures.delay) }
            median = delays(sorted.isEmpty ? nil : sorted[sorted.count / 2])
            most = delays(sorted.last)
        }
    }

    /// Milliseconds that every message takes.
    static let delay = 100
    /// The first blocks don't count, because the nodes still connect.
    private static let warmUp: UInt64 = 10

    var nodes: Int
    var quorum: Int
    var blocks: Int
    /// From the proposal until so many nodes have committed.
    var quorumLatency: Latency
    var medianLatency: Latency
    var allLatency: Latency
    /// Copies of proposals and votes for each block, and their bytes.
    var messages: Double
    var bytes: Double
    /// All messages between devices for each block, and their bytes.
    var allMessages: Double
    var allBytes: Double

    static func measure(nodes: Int, blocks: Int) throws -> ChainFigures {
        let heights = warmUp + 1...warmUp + UInt64(blocks)
        let site = SimulatedSite(seed: 1, options: .calm(devices: nodes, delay: delay))
        site.start()
        defer { site.end() }
        guard let log = SodiumCache().use({ site.measure(heights) }) else { throw BrokenRule() }
        let quorum = Quorum(members: nodes, rule: .standard(members: nodes)).votes
        func latency(_ count: Int) -> Latency { Latency(log.latencies(heights, until: count)) }
        func each(_ count: Int) -> Double { Double(count) / Double(blocks) }
        return ChainFigures(
            nodes: nodes, quorum: quorum, blocks: blocks, quorumLatency: latency(quorum),
            medianLatency: latency(nodes / 2 + 1), allLatency: latency(nodes), messages: each(log.agreement.messages),
            bytes: each(log.agreement.bytes), allMessages: each(log.all.messages), allBytes: each(log.all.bytes))
    }
}

struct BrokenRule: Error, CustomStringConvertible {
    var description: String { "a simulated site without faults has broken a rule (see make simulate)" }
}
