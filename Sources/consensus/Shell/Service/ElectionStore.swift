import ConsensusCore
import Contracts
import Runtime

/// What the election must remember across a crash, in one small file for each engine.
struct ElectionStore: Sendable {
    private let file: StateFile
    private let damaged: DamagedFiles

    init(directory: String, engine: String) {
        file = StateFile("consensus-\(engine).state", in: directory, hasSpare: true)
        damaged = DamagedFiles(in: directory)
    }

    func write(_ bytes: [UInt8]) throws { try file.write(bytes) }

    /// The engine with what it remembered, and whether that is lost with both of its files.
    ///
    /// - Throws: `FileError`.
    func restore(
        _ engine: any Election.Type, _ configuration: ElectionConfiguration
    ) throws -> (election: any Election, hasForgotten: Bool) {
        if let election = try file.read({ try engine.init(configuration, stored: $0) }) { return (election, false) }
        return (try engine.init(configuration, stored: nil), !damaged.names.isEmpty)
    }
}
