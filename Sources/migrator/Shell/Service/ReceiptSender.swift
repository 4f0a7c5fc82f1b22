import Contracts
import Logging
import MigratorCore
import MigratorStorage
import Runtime

/// Tells planner what has happened to an app on this device.
struct ReceiptSender: Sendable {
    let planner: PlannerClient
    let data: DeviceData
    let metrics: MigratorMetrics
    private let log = Logger(label: "migrator")

    /// Bytes. With fewer, the writes of apps begin to fail.
    private static let leastRoom: Int64 = 16 << 20

    private var isDiskFull: Bool { FullDisk.shared.wasFullLately || Folder.free(data.dockerRoot) < Self.leastRoom }

    /// The machine repeats each receipt until a block contains it, so a lost one is only late.
    func send(_ receipt: Receipt) {
        var receipt = receipt
        if receipt.condition?.isCrash == true || receipt.condition?.kind == .unhealthy, isDiskFull {
            receipt.reason = [receipt.reason, Receipt.fullDisk].filter { !$0.isEmpty }.joined(separator: "; ")
            receipt.cause = .fullDisk
        }
        Task { [receipt] in
            do { try await planner.send(await withAnonymousData(receipt)) } catch {
                metrics.receiptFailed()
                log.debug("planner did not accept a receipt of \(receipt.app): \(error)")
            }
        }
    }

    /// An app may change a single file and end at once. If that can't be found out, it counts as changed.
    private func withAnonymousData(_ receipt: Receipt) async -> Receipt {
        let hasFiles = data.imageVolumes(of: receipt.app)[DataPart.singleFiles] != nil
        guard receipt.outcome == .running || hasFiles && [.completed, .failed, .condition].contains(receipt.outcome)
        else { return receipt }
        if hasFiles, receipt.outcome != .running { try? await data.collectSingleFiles(of: receipt.app) }
        var receipt = receipt
        if (try? await data.hasAnonymousData(receipt.app)) != false { receipt.hasImageVolumes = true }
        return receipt
    }

    /// Lets the site know of a complete copy.
    func reportCopy(_ id: AppIncarnation, takenAt: Int64?, rest: RestingData? = nil) {
        send(
            Receipt(
                app: id.app, incarnation: id.incarnation, outcome: .copied, takenAt: takenAt, session: rest?.session))
    }
}
