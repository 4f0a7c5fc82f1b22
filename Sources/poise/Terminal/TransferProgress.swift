import Contracts
import Runtime
import Synchronization
import Transport

/// A line with bytes, rate and time left. A terminal gets it anew each second, and a pipe every five.
struct ProgressLine {
    private let interval: Int64 = Console.canRedraw ? 1_000 : 5_000
    private var shownAt = MonotonicClock.nowMilliseconds()

    /// Whether the line is to be shown now. The next one is then due after the interval.
    mutating func takeTurn() -> Bool {
        let now = MonotonicClock.nowMilliseconds()
        guard now - shownAt >= interval else { return false }
        shownAt = now
        return true
    }

    /// Such as `120 MB of 1000 MB, 11 MB/s, 80 s left`.
    ///
    /// - Parameter total: an estimate; 0 if there is none.
    static func text(done: Int64, total: Int64, bytesPerSecond: Int64?) -> String {
        var parts = [Amount.bytes(done)]
        if total > 0 { parts[0] += " of \(Amount.bytes(max(done, total)))" }
        if let rate = bytesPerSecond {
            parts.append("\(Amount.bytes(rate))/s")
            if rate > 0, total > done {
                let seconds = (total - done + rate - 1) / rate
                parts.append("\(Amount.time(seconds * 1_000)) left")
            }
        }
        return parts.joined(separator: ", ")
    }

    /// The sum of transfers that run side by side.
    static func text(of transfers: [TransferStatus]) -> String {
        // The figures come from other devices, and must not overflow.
        let limit: Int64 = 1 << 50
        func sum(_ figures: [Int64]) -> Int64 { figures.reduce(0) { min(limit, $0 + min(limit, max(0, $1))) } }
        let totals = transfers.map(\.totalBytes)
        let rates = transfers.compactMap(\.bytesPerSecond)
        return text(
            done: sum(transfers.map(\.doneBytes)), total: totals.contains(0) ? 0 : sum(totals),
            bytesPerSecond: rates.isEmpty ? nil : sum(rates))
    }
}

/// Shows what begins, and then how far it is, for bytes that pass through this command.
final class TransferProgress: Sendable {
    private struct State {
        var bytes: Int64 = 0
        var rate = TransferRate()
        var line = ProgressLine()
    }

    private let total: Int64
    private let state = Mutex(State())

    init(_ title: String, total: Int64?) {
        self.total = total ?? 0
        Console.show(title + (self.total < 1_000 ? "" : " (\(Amount.bytes(self.total)))"))
    }

    deinit { Console.clearStatus() }

    func add(_ count: Int) {
        let now = MonotonicClock.nowMilliseconds()
        let text = state.withLock { state -> String? in
            state.bytes += Int64(count)
            state.rate.record(state.bytes, at: now)
            guard state.line.takeTurn() else { return nil }
            let rate = state.rate.bytesPerSecond(at: now)
            return ProgressLine.text(done: state.bytes, total: total, bytesPerSecond: rate)
        }
        if let text { Console.showStatus("  " + text) }
    }
}

/// Shows how far the migrators of any devices are, while a command waits for them.
struct RemoteProgress {
    private let kind: TransferStatus.Kind
    private let migrator: MigratorClient
    private let began = MonotonicClock.nowMilliseconds()
    private var line = ProgressLine()

    init(_ kind: TransferStatus.Kind, _ common: CommonOptions) throws {
        self.kind = kind
        migrator = MigratorClient(HTTPClient(), runDirectory: try common.runDirectory(try common.settings()))
    }

    /// Call it in each round of the wait. It asks the devices only when a line is due.
    ///
    /// - Parameter companions: apps whose files are copied in the same go, which may bear their name.
    mutating func show(_ apps: [String], with companions: [String] = [], on devices: [String]) async {
        guard !apps.isEmpty, line.takeTurn() else { return }
        let all = (try? await migrator.transfers(on: devices)) ?? []
        let transfers = all.filter { $0.kind == kind && (apps + companions).contains($0.app) }
        // Other steps copy no files.
        let elapsed = Amount.time(MonotonicClock.nowMilliseconds() - began)
        let text = transfers.isEmpty ? "\(elapsed) so far" : ProgressLine.text(of: transfers)
        let subject = apps.count > 2 ? "\(apps.count) apps" : apps.joined(separator: ", ")
        Console.showStatus("  \(subject): \(text)")
    }

    /// Call it before the result is printed.
    func end() { Console.clearStatus() }
}
