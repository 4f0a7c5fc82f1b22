import Contracts
import Glibc
import Identity

/// The backup, restore or adoption that this command is a step of. Its device repeats the step after a crash: see
/// docs/decisions/0083-operations.md.
struct DeviceOperation {
    /// ``Operation`` sets these variables.
    static let current = getenv("POISE_OPERATION").map {
        DeviceOperation(id: String(cString: $0), hasTerminal: getenv("POISE_TERMINAL") != nil)
    }

    let id: String
    /// Whether it was ordered on a terminal, which shows its output.
    let hasTerminal: Bool

    /// The same in each attempt, so the chain refuses to replace the data a second time.
    func exchangeID(of names: [DataName]) -> UInt64 {
        let digest = Digest(of: Array(id.utf8) + names.sorted().flatMap(\.encoded), domain: "poise/operation/1")
        return DataTransfer.id(from: digest)
    }
}

extension DataClient {
    /// The exchanges that earlier attempts of the present operation have ordered.
    func earlierExchanges() async throws -> [DataExchange] {
        guard let operation = DeviceOperation.current else { return [] }
        return try await planner.care().exchanges?.map(\.order).filter { $0.id == operation.exchangeID(of: $0.data) }
            ?? []
    }
}
