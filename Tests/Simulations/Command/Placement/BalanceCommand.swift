import ArgumentParser
import Glibc
import Machine
import PlacementSimulation
import PlannerCore
import Runtime
import Transport

/// `simulate balance`.
struct BalanceCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "balance",
        abstract: "Compare strategies by shortages and moves, with varying load on unequal devices.",
        discussion: """
            Each device has six apps, which use 70 % of all CPUs and of all memory on average. Minutes and moves are \
            for one device and day. docs/internals/headroom.md describes the method.
            """)
    private static let strategies: [any Strategy] = [
        HeadroomStrategy(), NeverMoving(), PaperStrategy(), BalanceStrategy(), KubernetesScoring(), ThresholdRule(),
    ]

    struct Row: Encodable {
        var devices: Int
        var strategy: String
        var minutesShortOfMemory = 0.0
        var unservedCPUPercent = 0.0
        var moves = 0.0

        static let titles = ["minutes short of memory", "% of CPU not served", "moves"]
        var figures: [Double] { [minutesShortOfMemory, unservedCPUPercent, moves] }
    }

    @Option(parsing: .upToNextOption, help: "The sizes of the sites, 2 to 1000 each.") var devices = [3, 8, 50]
    @Option(help: "Each size runs for so many days that its devices have this many together.") var deviceDays = 150
    @Option(help: "The seed of the first day.") var seed: UInt64 = 1
    @Option(parsing: .upToNextOption, help: "Only these strategies.") var only: [String] = []
    @Option(help: "A folder with a file for each app: lines of CPU and memory use. Without it, the apps of a home.")
    var traces: String?
    @Flag(help: "Give each app a constant load.") var steady = false
    @Option(help: "Draw the results into this SVG file.") var plot: String?
    @Flag(help: "Print JSON.") var json = false

    func validate() throws {
        guard devices.allSatisfy((2...1_000).contains), (1...100_000).contains(deviceDays) else {
            throw ValidationError("allowed are 2 to 1000 for --devices, and 1 to 100000 for --device-days.")
        }
        let known = Self.strategies.map { type(of: $0).name }
        guard only.allSatisfy(known.contains) else {
            throw ValidationError("--only knows \(known.joined(separator: ", ")).")
        }
    }

    func run() throws {
        let recorded = try traces.map(Self.curves) ?? []
        let picture = try plot.map { try TextFile($0, "--plot") }
        let chosen = Self.strategies.filter { only.isEmpty || only.contains(type(of: $0).name) }
        let rows = devices.flatMap { size in chosen.map { row(of: $0, devices: size, recorded) } }
        try picture?.write(Self.svg(rows, perSize: chosen.count))
        try picture?.close()
        let cells = rows.map { ["\($0.devices)", $0.strategy] + $0.figures.map(Self.text) }
        let titles = (["devices", "strategy"] + Row.titles).map { $0.uppercased() }
        print(json ? try JSON.pretty(rows) : Table(titles, cells, rightAligned: [0, 2, 3, 4]).text)
    }

    private func row(of strategy: any Strategy, devices: Int, _ recorded: [LoadCurve]) -> Row {
        var row = Row(devices: devices, strategy: type(of: strategy).name)
        let days = (deviceDays + devices - 1) / devices
        let progress = "… \(row.strategy): \(days) days on \(devices) devices\n"
        _ = write(STDERR_FILENO, progress, progress.utf8.count)
        for day in 0..<days {
            var random = SplitMix64(seed: seed &+ UInt64(day))
            let curves = (0..<devices * BalanceSimulator.appsPerDevice).map { _ in
                guard recorded.isEmpty else { return recorded[random.next(in: 0...recorded.count - 1)] }
                return steady ? LoadCurve(steady: &random) : LoadCurve(ofHome: &random)
            }
            var simulator = BalanceSimulator(devices: devices, curves: curves, strategy: strategy)
            let result = simulator.run()
            row.minutesShortOfMemory += result.minutesShortOfMemory / Double(days)
            row.unservedCPUPercent += result.unservedCPU / Double(days)
            row.moves += result.moves / Double(days)
        }
        return row
    }

    private static func curves(in folder: String) throws -> [LoadCurve] {
        var found = glob_t()
        defer { globfree(&found) }
        guard glob("\(folder)/*", 0, nil, &found) == 0 else { throw ValidationError("\(folder) has no files.") }
        return try (0..<Int(found.gl_pathc)).compactMap { found.gl_pathv[$0].map { String(cString: $0) } }.map { path in
            var bytes: [UInt8] = []
            do { try TextFile.read(path) { bytes += $0 } } catch { throw ValidationError("\(path): \(error)") }
            let lines = String(decoding: bytes, as: UTF8.self).split(whereSeparator: \.isNewline)
            let samples = try lines.enumerated().map { number, line in
                let values = line.split { $0.isWhitespace || $0 == "," }.map { Double($0) ?? -1 }
                guard values.count == 2, values.allSatisfy((0...1e15).contains) else {
                    throw ValidationError("\(path), sample \(number + 1): write two numbers, for CPU and memory.")
                }
                return SIMD2(values)
            }
            guard samples.reduce(.zero, +).min() > 0 else { throw ValidationError("\(path) has no load.") }
            return LoadCurve(samples: samples)
        }
    }

    private static func text(_ value: Double) -> String {
        let thousandths = Int((value * 1_000).rounded())
        return "\(thousandths / 1_000).\("\(1_000 + thousandths % 1_000)".dropFirst())"
    }

    /// Bars: a column for each figure, and a block of rows for each size.
    private static func svg(_ rows: [Row], perSize: Int) -> String {
        let (left, column, longestBar, line) = (90, 230, 160.0, 18)
        var parts: [String] = []
        var y = 0
        for first in stride(from: 0, to: rows.count, by: perSize) {
            let block = rows[first..<first + perSize]
            y += line * 3 / 2
            parts.append("<text x='8' y='\(y)' font-weight='bold'>\(rows[first].devices) devices</text>")
            parts += Row.titles.enumerated().map { "<text x='\(left + $0 * column)' y='\(y)'>\($1)</text>" }
            for row in block {
                y += line
                parts.append("<text x='8' y='\(y)'>\(row.strategy)</text>")
                let colour = row.strategy == HeadroomStrategy.name ? "#0b6e4f" : "#9a9a9a"
                for (index, value) in row.figures.enumerated() {
                    let most = block.map { $0.figures[index] }.max() ?? 0
                    let width = most > 0 ? Int(value / most * longestBar) : 0
                    let x = left + index * column
                    parts.append("<rect x='\(x)' y='\(y - 10)' width='\(width)' height='12' fill='\(colour)'/>")
                    parts.append("<text x='\(x + width + 4)' y='\(y)'>\(text(value))</text>")
                }
            }
        }
        return """
            <svg xmlns='http://www.w3.org/2000/svg' width='\(left + Row.titles.count * column)' height='\(y + line)' \
            font-family='sans-serif' font-size='11'>
            <rect width='100%' height='100%' fill='white'/>
            \(parts.joined(separator: "\n"))
            </svg>
            """
    }
}
