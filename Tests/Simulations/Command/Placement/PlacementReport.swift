import PlacementSimulation
import Runtime
import Transport

/// Prints the results as a table, CSV or JSON.
struct PlacementReport {
    private let options: PlacementOptions
    private let results: [PlacementResult]
    private let out: TextFile

    init(_ options: PlacementOptions, _ results: [PlacementResult]) throws {
        self.options = options
        self.results = results
        out = try TextFile()
    }

    /// - Throws: also if the output is cut short, so that it is not taken for a whole result.
    func write() throws {
        switch options.json ? .json : options.format {
        case .csv: try csv()
        case .json: try out.write(JSON.pretty(results))
        case .table: try table()
        }
        try out.close()
    }

    /// Of several runs, size, strategy and margin stand in front of each row.
    private func csv() throws {
        let isSingle = results.count == 1
        try out.write((isSingle ? "" : "nodes,strategy,margin_ppm,") + SimulatedBlock.header)
        for result in results {
            let margin = result.margin.map { "\($0)" } ?? ""
            let prefix = isSingle ? "" : "\(result.nodes),\(result.strategy),\(margin),"
            for row in result.blocks { try out.write(prefix + row.line) }
        }
    }

    private func table() throws {
        if results.count == 1, options.seeds == 1, let result = results.first {
            let rows = result.blocks.map { row in
                let apps = [row.arrived, row.completed, row.waiting, row.pending, row.running]
                let counts = [row.block] + apps + [row.moves, row.returns, row.overloaded]
                let loads = [row.minPpm, row.maxPpm, row.stdPpm]
                return counts.map { "\($0)" } + loads.map { Self.points(Double($0) / 10_000) }
            }
            let columns = [
                "BLOCK", "ARRIVED", "COMPLETED", "WAITING", "PENDING", "RUNNING", "MOVES", "RETURNS", "OVERLOADED",
                "MIN %", "MAX %", "STD-DEV %",
            ]
            try out.write(Table(columns, rows, rightAligned: Set(columns.indices)).text)
            try out.write("")
        }
        let rows = results.map { result in
            let summary = result.summary
            return [
                "\(result.nodes)", result.strategy, result.margin.map { Self.points(Double($0) / 10_000) } ?? "-",
                Self.points(summary.deviation), Self.points(summary.movesPerBlock), "\(summary.returns)",
                "\(summary.overloaded)", Self.points(summary.pending), Self.points(summary.running),
            ]
        }
        let columns = [
            "NODES", "STRATEGY", "MARGIN %", "STD-DEV %", "MOVES/BLOCK", "RETURNS", "OVERLOADED", "PENDING", "RUNNING",
        ]
        try out.write(Table(columns, rows, rightAligned: [0, 2, 3, 4, 5, 6, 7, 8]).text)
        let first = options.blocks > 40 ? 41 : 1
        try out.write(
            "Means over blocks \(first) to \(options.blocks)\(options.seeds > 1 ? " of \(options.seeds) seeds" : ""), "
                + "returns and overloaded nodes in all\(options.seeds > 1 ? "; events of the first seed" : "").")
        for result in results {
            for event in result.events {
                let settled = event.blocksUntilSettled.map { "\($0) block\($0 == 1 ? "" : "s") until settled" }
                try out.write(
                    "\(result.strategy), block \(event.block): \(event.description); \(settled ?? "not settled")")
            }
        }
    }

    /// With two digits after the point.
    private static func points(_ value: Double) -> String {
        let hundredths = Int((value * 100).rounded())
        let rest = abs(hundredths % 100)
        return "\(hundredths / 100).\(rest < 10 ? "0" : "")\(rest)"
    }
}
