import ArgumentParser
import Contracts
import Identity
import PlannerCore
import PlannerStorage
import Runtime
import Simulation
import SimulationKernel
import Transport

/// `simulate sample-chain`: for `scripts/bench-chain`, and to have a chain to look at.
struct SampleChainCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "sample-chain",
        abstract: "Write the valid chain of a simulated site into an empty directory.",
        discussion: """
            `poise chain verify --from DIRECTORY` checks it. The site's keys are public: this chain protects nothing.
            """)

    @Option(help: "The directory.") var directory: String
    @Option(help: "How many blocks.") var blocks: UInt64 = 1_000
    @Option(help: "How many nodes, 1 to 100.") var nodes = 4
    @Option(help: "How many apps, 0 to 256.") var apps = 20

    struct Result: Codable {
        var blocks: UInt64
        /// Means.
        var blockBytes: Int
        var certificateBytes: Int
        var reports: Int
        var transactions: Int
        var moves: Int
        /// Ed25519 signatures and draws that a check of the chain verifies.
        var signatures: Int
        var draws: Int
        var fileBytes: Int
        var seconds: Double
        /// Processor time to verify one: the best of several runs.
        var microsecondsOfASignature: Double
        var microsecondsOfADraw: Double
    }

    private struct Totals {
        var bytes = 0
        var certificates = 0
        var reports = 0
        var transactions = 0
        var moves = 0
        var signatures = 0

        mutating func add(_ block: CommittedBlock) throws {
            let summary = try BlockSummary(block)
            bytes += block.block.count
            certificates += block.certificate.count
            reports += summary.reports.count
            transactions += summary.transactions.count
            moves += summary.moves.count
            signatures += 1 + summary.signers.count + summary.reports.count + summary.transactions.count
        }
    }

    func validate() throws {
        guard (1...100).contains(nodes) else { throw ValidationError("--nodes is \(nodes): allowed are 1 to 100.") }
        guard (0...256).contains(apps) else { throw ValidationError("--apps is \(apps): allowed are 0 to 256.") }
        guard blocks >= 1 else { throw ValidationError("--blocks is 0: write at least one block.") }
    }

    func run() throws {
        let start = ContinuousClock.now
        let totals = try write()
        let count = Int(blocks)
        let speed = VerificationSpeed(bytes: totals.bytes / count / (nodes + 1))
        let result = Result(
            blocks: blocks, blockBytes: totals.bytes / count, certificateBytes: totals.certificates / count,
            reports: totals.reports, transactions: totals.transactions, moves: totals.moves,
            signatures: totals.signatures, draws: count, fileBytes: ChainFiles.bytes(ChainFiles.path(in: directory)),
            seconds: (ContinuousClock.now - start) / .seconds(1), microsecondsOfASignature: speed.signature,
            microsecondsOfADraw: speed.draw)
        print(try JSON.pretty(result))
    }

    /// Stores what the first device's planner stores.
    private func write() throws -> Totals {
        let store = try ChainStore(directory: directory, limit: 1 << 42)
        guard try store.genesis() == nil else {
            throw StorageError("\(directory) already holds a chain: choose an empty directory")
        }
        let site = SimulatedSite(seed: 1, options: .calm(devices: nodes, apps: apps))
        site.start()
        defer { site.end() }
        var totals = Totals()
        for first in stride(from: 1, through: blocks, by: 500) {
            // A new memo now and then, as one keeps every signature that it has seen.
            try SodiumCache().use {
                for height in first...min(first + 499, blocks) {
                    guard let block = site.block(height), let genesis = site.genesis else { throw BrokenRule() }
                    if height == 1 { try store.persist(genesis: genesis) }
                    try store.commit(block)
                    try totals.add(block)
                }
            }
        }
        return totals
    }
}

/// How fast this machine verifies signatures and draws.
private struct VerificationSpeed {
    let signature: Double
    let draw: Double

    /// - Parameter bytes: the size of a signed message.
    init(bytes: Int) {
        let keys = (0..<4 as Range<UInt8>).compactMap { SigningKey(seed: [UInt8](repeating: $0, count: 32)) }
        let message = [UInt8](repeating: 7, count: bytes)
        signature = Self.best(of: 2_000) { number in
            let key = keys[number % keys.count]
            return (key, key.sign(message))
        } check: {
            $0.0.nodeID.verifies($0.1, of: message)
        }
        draw = Self.best(of: 200) { number in
            let key = keys[number % keys.count]
            return (key.vrf.publicKey, key.vrf.prove(message))
        } check: {
            $0.0.output(of: $0.1, for: message) != nil
        }
    }

    /// Microseconds of one check.
    private static func best<Case>(of count: Int, make: (Int) -> Case, check: (Case) -> Bool) -> Double {
        let cases = (0..<count).map(make)
        var best = Double.infinity
        for _ in 0..<5 {
            let start = ContinuousClock.now
            let valid = cases.count { check($0) }
            guard valid == count else { return .nan }
            best = min(best, (ContinuousClock.now - start) / .microseconds(1) / Double(count))
        }
        return best
    }
}
