import ArgumentParser
import Contracts
import PlacementSimulation
import PlannerCore

/// The options of `simulate placement`.
struct PlacementOptions: ParsableArguments {
    enum Format: String, ExpressibleByArgument, CaseIterable { case table, csv, json }

    @Option(help: "How many nodes, 1 to 10000. Separate several sizes by commas.") var nodes = "10"
    @Option(help: "How many blocks, 1 to 1000000.") var blocks = 100
    @Option(help: "The seed from which apps are drawn.") var seed: UInt64 = 1
    @Option(help: "Average over this many seeds, 1 to 10000. Blocks, events and plots show the first one.")
    var seeds = 1
    @Option(help: "balance, paper, spread, least-allocated or random.") var strategy = BalanceStrategy.name
    @Option(help: "Compare several strategies, separated by commas. Replaces --strategy.") var compare: String?
    @Option(
        help: """
            How much a move must improve the balance, 0 to 1000000 ppm of a node; for the strategy balance. Separate several \
            values by commas to compare them.
            """)
    var margin: String?
    @Option(
        help: """
            Milliseconds after a move before the strategy balance moves the same app again. A block takes 1000; real sites \
            use 60000.
            """)
    var coolDownMs: Int64 = 10_000
    @Option(help: "Plan with load reports that are this many blocks old, 0 to 100. With 0 the load is exact.") var lag =
        0
    @Option(help: "Read the apps from this CSV file.") var trace: String?
    @Option(help: ArgumentHelp("A node fails. Repeatable.", valueName: "block:node")) var fail: [String] = []
    @Option(help: ArgumentHelp("Nodes join. Repeatable.", valueName: "block:count")) var join: [String] = []
    @Option(help: "Write each placement and move to this CSV file.") var plan: String?
    @Option(help: "Draw the standard deviation of the load and the number of apps into this SVG file.") var plot:
        String?
    @Option(help: "table, csv or json.") var format = Format.table
    @Flag(help: "Same as --format json.") var json = false

    static let known = [BalanceStrategy.name, PaperStrategy.name] + ComparisonStrategies.names

    var sizes: [Int] { Self.list(nodes).map { Int($0) ?? 0 } }
    var strategies: [String] { compare.map(Self.list) ?? [strategy] }
    var margins: [Int64] { margin.map { Self.list($0).map { Int64($0) ?? -1 } } ?? [SiteParameters().margin] }

    static func list(_ text: String) -> [String] {
        text.split(separator: ",", omittingEmptySubsequences: false).map(String.init)
    }

    /// - Throws: `ValidationError` that names the option.
    func check() throws {
        func require(_ condition: Bool, _ problem: String) throws {
            guard condition else { throw ValidationError(problem) }
        }
        try require(sizes.allSatisfy { (1...10_000).contains($0) }, "--nodes \(nodes): allowed are 1 to 10000.")
        try require((1...1_000_000).contains(blocks), "--blocks \(blocks): allowed are 1 to 1000000.")
        try require((1...10_000).contains(seeds), "--seeds \(seeds): allowed are 1 to 10000.")
        try require((0...100).contains(lag), "--lag \(lag): allowed are 0 to 100.")
        try require((0...3_600_000).contains(coolDownMs), "--cool-down-ms \(coolDownMs): allowed are 0 to 3600000.")
        for size in sizes where trace == nil {
            try require(
                size * blocks <= Self.drawLimit,
                "--nodes \(size) with --blocks \(blocks): nodes times blocks may be \(Self.drawLimit) without --trace.")
        }
        for name in strategies + [strategy] {
            try require(
                Self.known.contains(name),
                "there is no strategy \"\(name)\"; known are \(Self.known.joined(separator: ", ")).")
        }
        try require(
            margins.allSatisfy { (0...1_000_000).contains($0) },
            "--margin \(margin ?? ""): allowed are 0 to 1000000 ppm.")
        try require(trace == nil || seeds == 1, "--seeds can't be used with --trace: a trace is not drawn from a seed.")
        let runs = sizes.count * strategies.count * margins.count
        try require(
            plan == nil || (runs == 1 && seeds == 1), "--plan needs exactly one size, strategy, margin and seed.")
        try checkEvents()
        try checkFiles()
    }

    /// Limits the memory of a random workload, which is drawn before the first block.
    private static let drawLimit = 50_000_000

    private func checkEvents() throws {
        let joins = try pairs(join, "--join", "block:count", 1...10_000)
        let joining = joins.reduce(0) { $0 + $1.1 }
        guard joining <= 10_000 else {
            throw ValidationError("--join: \(joining) nodes join in total: at most 10000 can.")
        }
        var failed: Set<Int> = []
        for (block, node) in try pairs(fail, "--fail", "block:node", 0...20_000) {
            let count = (sizes.min() ?? 0) + joins.filter { $0.0 < block }.reduce(0) { $0 + $1.1 }
            guard node < count else {
                throw ValidationError(
                    "--fail \(block):\(node): in block \(block) there are nodes 0 to \(count - 1).")
            }
            guard failed.insert(node).inserted else {
                throw ValidationError("--fail \(block):\(node): node \(node) fails twice.")
            }
        }
    }

    private func checkFiles() throws {
        let files = [("--trace", trace), ("--plan", plan), ("--plot", plot)]
            .compactMap { option, path in path.map { (option, $0) } }
        for (index, (option, path)) in files.enumerated() {
            if path.isEmpty { throw ValidationError("\(option) is empty: name a file.") }
            for (other, otherPath) in files[..<index] where TextFile.isSame(path, otherPath) {
                throw ValidationError("\(option) and \(other) name the same file, \(path): choose another one.")
            }
        }
    }

    func pairs(_ texts: [String], _ option: String, _ form: String, _ range: ClosedRange<Int>) throws -> [(Int, Int)] {
        try texts.map { text in
            let parts = text.split(separator: ":", omittingEmptySubsequences: false).map { Int($0) }
            guard parts.count == 2, let block = parts[0], let other = parts[1] else {
                throw ValidationError("\(option) \(text): write \(form), two whole numbers.")
            }
            guard (1...blocks).contains(block) else {
                throw ValidationError("\(option) \(text): the blocks are 1 to \(blocks).")
            }
            guard range.contains(other) else {
                throw ValidationError(
                    "\(option) \(text): after the colon allowed are \(range.lowerBound) to \(range.upperBound).")
            }
            return (block, other)
        }
    }
}
