import ArgumentParser
import Glibc

/// What the simulation of one seed has shown.
protocol SeedResult: Sendable {
    var seed: UInt64 { get }
    /// Rules that were broken.
    var violations: [String] { get }
    var transcript: [String] { get }
}

struct SeedRange: ParsableArguments {
    @Option(help: "How many seeds to simulate, 1 to 100000000.") var seeds = 1_000
    @Option(help: "The first seed.") var from: UInt64 = 0

    func validate() throws {
        guard (1...100_000_000).contains(seeds), from <= .max - UInt64(seeds) else {
            throw ValidationError("--seeds is \(seeds). Allowed are 1 to 100000000.")
        }
    }

    /// Simulates all seeds on all processors and shows the progress on a terminal.
    ///
    /// - Parameter printsTranscripts: simulates one seed after the other and prints what happened.
    /// - Returns: the results in the order of their seeds.
    func run<Result: SeedResult>(
        printsTranscripts: Bool = false, _ simulate: @escaping @Sendable (UInt64) -> Result
    ) async -> [Result] {
        let end = from + UInt64(seeds)
        let chunk = printsTranscripts ? 1 : UInt64(min(50, max(1, seeds / 20)))
        let width = printsTranscripts ? 1 : max(1, sysconf(Int32(_SC_NPROCESSORS_ONLN)))
        let starts = Array(stride(from: from, to: end, by: Int(chunk)))
        var results: [Result] = []
        await withTaskGroup(of: [Result].self) { group in
            var remaining = starts.makeIterator()
            var done = 0
            func startNext() {
                guard let start = remaining.next() else { return }
                group.addTask { (start..<min(start + chunk, end)).map(simulate) }
            }
            for _ in 0..<width { startNext() }
            for await part in group {
                results += part
                done += 1
                if printsTranscripts {
                    for result in part { print((["seed \(result.seed)"] + result.transcript).joined(separator: "\n")) }
                }
                Self.showProgress(done, of: starts.count)
                startNext()
            }
        }
        return results.sorted { $0.seed < $1.seed }
    }

    private static func showProgress(_ done: Int, of all: Int) {
        guard isatty(2) == 1, all > 1 else { return }
        let text = "\r\(done * 100 / all) %" + (done == all ? "\r     \r" : "")
        _ = write(2, text, text.utf8.count)
    }
}

extension Array where Element: SeedResult {
    /// Prints the first failed seeds with the command that simulates each again.
    func printFailures(_ name: String, replay: (UInt64) -> String) {
        let failed = filter { !$0.violations.isEmpty }
        for result in failed.prefix(5) {
            print("✗ \(name)seed \(result.seed): \(result.violations.joined(separator: "\n  "))")
            print("  \(replay(result.seed))")
        }
        if failed.count > 5 { print("  … and \(failed.count - 5) more seeds") }
    }

    /// Prints in how many seeds something was noticed that was broken on purpose.
    ///
    /// - Returns: whether there was one.
    func printDetection(
        of mutant: String, isNoticed: (Element) -> Bool = { !$0.violations.isEmpty }
    ) -> Bool {
        let noticed = filter(isNoticed)
        let first = noticed.first.map { ", first in \($0.seed): \($0.violations.first ?? "")" } ?? ""
        print("\(noticed.isEmpty ? "✗" : "✓") \(mutant): noticed in \(noticed.count) of \(count) seeds\(first)")
        return !noticed.isEmpty
    }
}

/// The names of all values of an option, for its help.
func names<Value: RawRepresentable<String> & CaseIterable>(_ type: Value.Type) -> String {
    type.allCases.map(\.rawValue).joined(separator: ", ")
}

/// - Throws: `ValidationError` if there is no such value.
func value<Value: RawRepresentable<String> & CaseIterable>(
    _ name: String, of type: Value.Type, option: String
) throws -> Value {
    guard let value = Value(rawValue: name) else {
        throw ValidationError("\(option) has \"\(name)\". Allowed are \(names(type)).")
    }
    return value
}

/// The median, the 99th percentile and the highest of some times.
func distribution(_ milliseconds: [Int64]) -> String {
    let sorted = milliseconds.sorted()
    guard let highest = sorted.last else { return "-" }
    return
        "\(sorted[sorted.count / 2]) ms (99 of 100: \(sorted[sorted.count * 99 / 100]) ms, highest: \(highest) ms)"
}
