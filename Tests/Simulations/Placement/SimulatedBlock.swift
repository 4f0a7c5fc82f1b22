/// What happened in one block of a simulation. Loads are in ppm of a node, over the nodes that are present.
package struct SimulatedBlock: Codable, Sendable, Equatable {
    package var block: Int
    package var arrived = 0
    package var admitted = 0
    package var completed = 0
    /// Apps that were not admitted yet, and admitted ones without a node, after the plan.
    package var waiting = 0
    package var pending = 0
    package var running = 0
    package var moves = 0
    /// Moves to the node that the app last moved away from.
    package var returns = 0
    /// The sum of the moved apps' demands.
    package var movedPpm = 0
    /// Nodes above 1,000,000.
    package var overloaded = 0
    package var sumPpm = 0
    /// Beyond 64 bits where failures leave few nodes with the apps of thousands.
    package var sumsqPpm2: UInt128 = 0
    package var minPpm = 0
    package var maxPpm = 0
    package var stdPpm = 0
    /// FNV-1a, 64 bits, over (app, node) of running apps in ascending order of app, each a little-endian u32.
    package var assignFnv64 = ""

    package static let header =
        "block,arrived,admitted,completed,waiting,pending,running,moves,returns,moved_ppm,overloaded,sum_ppm,sumsq_ppm2,min_ppm,max_ppm,std_ppm,assign_fnv64"

    package var line: String {
        let counts = [block, arrived, admitted, completed, waiting, pending, running, moves, returns]
        let loads = [minPpm, maxPpm, stdPpm]
        return (counts + [movedPpm, overloaded, sumPpm]).map(String.init).joined(separator: ",") + ",\(sumsqPpm2),"
            + loads.map(String.init).joined(separator: ",") + "," + assignFnv64
    }

    enum CodingKeys: String, CodingKey {
        case block, arrived, admitted, completed, waiting, pending, running, moves, returns, overloaded
        case movedPpm = "moved_ppm"
        case sumPpm = "sum_ppm"
        case sumsqPpm2 = "sumsq_ppm2"
        case minPpm = "min_ppm"
        case maxPpm = "max_ppm"
        case stdPpm = "std_ppm"
        case assignFnv64 = "assign_fnv64"
    }

    init(block: Int) { self.block = block }

    mutating func measure(_ loads: [Int64]) {
        let count = UInt128(loads.count)
        sumPpm = Int(loads.reduce(0, +))
        sumsqPpm2 = loads.reduce(0) { $0 + UInt128($1) * UInt128($1) }
        minPpm = Int(loads.min() ?? 0)
        maxPpm = Int(loads.max() ?? 0)
        overloaded = loads.count { $0 > 1_000_000 }
        guard count > 0 else { return }
        let spread = count * sumsqPpm2 - UInt128(sumPpm) * UInt128(sumPpm)
        stdPpm = Int(Self.squareRoot(spread) / count)
    }

    /// The largest number whose square is not above `value` (Newton's method in integers).
    static func squareRoot(_ value: UInt128) -> UInt128 {
        guard value > 1 else { return value }
        var root = UInt128(1) << ((128 - UInt128(value.leadingZeroBitCount) + 1) / 2)
        while true {
            let next = (root + value / root) / 2
            if next >= root { return root }
            root = next
        }
    }
}
