import ArgumentParser
import Glibc
import PlannerCore
import PlannerStorage
import Runtime
import Simulation
import Transport

/// `simulate write-blocks`: for `scripts/bench-chain`, and for tests that kill it.
struct WriteBlocksCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "write-blocks",
        abstract: "Store dummy blocks as a planner does, and count the bytes written to the disk.")

    @Option(help: "An empty directory, or one from an earlier run, which is continued.") var directory: String
    @Option(help: "How many blocks.") var blocks: UInt64 = 2_000
    @Option(help: "Size the blocks as on a site of this many nodes.") var nodes = 8
    @Option(help: "Bytes that the chain may take.") var chainBytes = ChainStore.defaultLimit
    @Flag(help: "Print a line for each vote, block and snapshot as soon as it is durable.") var verbose = false
    @Flag(help: "Also write what gossip records of each vote that it signs.") var gossip = false

    struct Result: Codable {
        var blocks: UInt64
        var blockBytes: Int
        var certificateBytes: Int
        /// Bytes that the kernel was given to write to a disk; 0 on a file system in memory.
        var writtenBytes: Int
        var writtenBytesOfABlock: Int
        var fileBytes: Int
        var microsecondsOfABlock: Int
    }

    func run() throws {
        let store = try ChainStore(directory: directory, limit: chainBytes)
        let signed = gossip ? RecordFile(path: "\(directory)/signed") : nil
        let writtenBefore = Self.writtenBytes
        let start = ContinuousClock.now
        let first = try ChainReader(directory: directory).height() + 1
        for height in first..<first + blocks {
            let dummy = DummyBlock(height: height, nodes: nodes)
            for (step, agreement) in dummy.agreements.enumerated() {
                try store.persist(agreement)
                log("vote \(height) \(step)")
                let isPrecommit = step == dummy.agreements.count - 1
                try signed?.write(
                    [UInt8](repeating: UInt8(truncatingIfNeeded: height), count: 450), isDurable: isPrecommit)
            }
            try store.commit(dummy.committed)
            log("block \(height)")
            if height.isMultiple(of: SnapshotSchedule.interval) {
                try store.persist(StoredSnapshot(height: height, bytes: dummy.bytes(20_000, salt: 9)))
                log("snapshot \(height)")
            }
            try store.prune()
        }
        let sample = DummyBlock(height: first, nodes: nodes).committed
        let written = Self.writtenBytes - writtenBefore
        let microseconds: Double = (ContinuousClock.now - start) / .microseconds(1)
        let result = Result(
            blocks: blocks, blockBytes: sample.block.count, certificateBytes: sample.certificate.count,
            writtenBytes: written, writtenBytesOfABlock: written / Int(max(1, blocks)), fileBytes: store.bytes,
            microsecondsOfABlock: Int(microseconds) / Int(max(1, blocks)))
        print(try JSON.pretty(result))
    }

    private func log(_ text: String) {
        guard verbose else { return }
        print(text)
        fflush(nil)
    }

    /// What the kernel has counted for this process since its start.
    private static var writtenBytes: Int {
        guard let file = fopen("/proc/self/io", "r") else { return 0 }
        defer { fclose(file) }
        var text = [CChar](repeating: 0, count: 1_024)
        let count = fread(&text, 1, text.count - 1, file)
        let lines = String(decoding: text.prefix(count).map { UInt8(bitPattern: $0) }, as: UTF8.self).split(
            separator: "\n")
        return lines.first { $0.hasPrefix("write_bytes: ") }.flatMap { Int($0.dropFirst(13)) } ?? 0
    }
}
