import Machine

/// Apps that ask for a place, in the order in which they come. An app's number is its place here, from 0.
package struct Workload: Sendable, Equatable {
    package struct Arrival: Sendable, Equatable {
        /// The block in which it comes, from 1.
        package var block: UInt32
        /// What it needs, 1 to 1,000,000 ppm of a node.
        package var demand: UInt32
        /// Blocks from its placement to its end, at least 1.
        package var duration: UInt32

        package init(block: UInt32, demand: UInt32, duration: UInt32) {
            self.block = block
            self.demand = demand
            self.duration = duration
        }
    }

    /// In ascending order of block.
    package internal(set) var arrivals: [Arrival]

    package init(arrivals: [Arrival] = []) { self.arrivals = arrivals }

    /// The workload of the paper's section 6.2, which leaves arrivals and durations open.
    ///
    /// One ``SplitMix64`` with this seed draws everything. For each block, `nodes` times: a draw below 5 without bias, and
    /// if it is 0 an app comes: its demand is drawn in 50,000...400,000 ppm, then its duration in 20...100 blocks.
    package static func random(nodes: Int, blocks: Int, seed: UInt64) -> Workload {
        var random = SplitMix64(seed: seed)
        var arrivals: [Arrival] = []
        for block in 1...max(1, blocks) {
            for _ in 0..<nodes where random.next(below: 5) == 0 {
                let demand = random.next(in: 50_000...400_000)
                let duration = random.next(in: 20...100)
                arrivals.append(
                    Arrival(block: UInt32(block), demand: UInt32(demand), duration: UInt32(duration)))
            }
        }
        return Workload(arrivals: arrivals)
    }
}
