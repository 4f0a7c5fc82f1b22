import ArgumentParser
import Contracts
import PlacementSimulation
import PlannerCore

/// Simulates every combination of size, strategy and margin that the options name.
struct PlacementRun {
    private let options: PlacementOptions

    init(_ options: PlacementOptions) { self.options = options }

    func results() throws -> [PlacementResult] {
        let trace = try options.trace.map(workload)
        var results: [PlacementResult] = []
        for nodes in options.sizes {
            for strategy in options.strategies {
                let margins = strategy == BalanceStrategy.name ? options.margins : [SiteParameters().margin]
                for margin in margins {
                    results.append(try result(nodes, strategy, margin, isCompared: margins.count > 1, trace))
                }
            }
        }
        return results
    }

    private func workload(_ path: String) throws -> Workload {
        var reader = TraceReader()
        do {
            try TextFile.read(path) { try reader.append($0) }
            return try reader.finish()
        } catch {
            throw ValidationError("--trace \(path)\(error is TraceError ? "," : ":") \(error)")
        }
    }

    private func result(
        _ nodes: Int, _ name: String, _ margin: Int64, isCompared: Bool, _ trace: Workload?
    ) throws -> PlacementResult {
        var result = PlacementResult(nodes: nodes, strategy: name, margin: isCompared ? margin : nil)
        let steps = try options.plan.map { try TextFile($0, "--plan", header: SimulatedStep.header) }
        for seed in 0..<UInt64(options.seeds) {
            let workload = trace ?? .random(nodes: nodes, blocks: options.blocks, seed: options.seed &+ seed)
            var simulator = PlacementSimulator(try scenario(nodes, name, margin), workload)
            for _ in 0..<options.blocks {
                let (row, plan) = simulator.next()
                result.summary.add(row, of: options.blocks)
                if seed == 0 { result.blocks.append(row) }
                for step in plan { try steps?.write(step.line) }
            }
            if seed == 0 { result.events = simulator.events }
        }
        try steps?.close()
        return result
    }

    private func scenario(_ nodes: Int, _ name: String, _ margin: Int64) throws -> PlacementScenario {
        var scenario = PlacementScenario(nodes: nodes, strategy: strategy(name, margin))
        scenario.lag = options.lag
        scenario.failures = try options.pairs(options.fail, "--fail", "block:node", 0...20_000).map { ($0.0, $0.1) }
        scenario.joins = try options.pairs(options.join, "--join", "block:count", 1...10_000).map { ($0.0, $0.1) }
        return scenario
    }

    private func strategy(_ name: String, _ margin: Int64) -> any Strategy {
        switch name {
        case PaperStrategy.name: PaperStrategy()
        case SpreadStrategy.name: SpreadStrategy()
        case LeastAllocatedStrategy.name: LeastAllocatedStrategy()
        case RandomStrategy.name: RandomStrategy()
        default: BalanceStrategy(SiteParameters(margin: margin, coolDown: options.coolDownMs))
        }
    }
}
