import Contracts
import Logging
import PlannerCore
import PlannerStorage
import Runtime
import Synchronization

/// Keeps the history of the site on this device.
///
/// It follows from the blocks. So it is written once an hour at most, and what is missing after a start is read from the chain.
final class HistoryStore: Sendable {
    /// Blocks that are read at once.
    private static let batch = 100

    private let service: any LocalSite
    private let file: StateFile
    private let chain: ChainReader
    private let history: Mutex<History>
    /// Whether the site is quiet; nil until the core has told it.
    private let isQuiet = Mutex<Bool?>(nil)
    private let log = Logger(label: "history")

    init(_ service: any LocalSite, directory: String, chain: ChainReader) {
        self.service = service
        file = StateFile("history", in: directory)
        self.chain = chain
        let stored = try? file.read { try History(encoded: $0) }
        history = Mutex(stored ?? History())
    }

    /// Adds new blocks until the task is cancelled.
    func run() async throws {
        var written = history.withLock { $0.time }
        while true {
            let state = (try? await service.read { $0.shownState }) ?? nil
            isQuiet.withLock { $0 = state?.parameters.isQuiet }
            let isBehind = await addBlocks()
            if let state, state.parameters.isQuiet { history.withLock { $0.add(figuresOf: state) } }
            let (newest, interval) = history.withLock { ($0.time, $0.storeInterval) }
            if newest >= written + interval {
                do { try file.write(history.withLock { $0 }.encoded) } catch {
                    log.warning("the history can't be stored: \(error)")
                }
                written = newest
            }
            // Catching up must not slow the site down.
            try await Task.sleep(for: isBehind ? .milliseconds(100) : state == nil ? .milliseconds(500) : .seconds(5))
        }
    }

    /// - Returns: whether there may be more.
    @discardableResult
    private func addBlocks() async -> Bool {
        guard let isQuiet = isQuiet.withLock({ $0 }) else { return false }
        let height = history.withLock { $0.height }
        let blocks = (try? chain.blocks(from: height + 1, limit: Self.batch, bytes: 8 << 20)) ?? []
        guard !blocks.isEmpty else { return false }
        // After the blocks, so that the state knows each of their keys.
        let signers = (try? await service.read { $0.shownState?.signers }) ?? []
        history.withLock { history in for block in blocks { history.add(block, isQuiet: isQuiet, signers: signers) } }
        return blocks.count == Self.batch
    }

    func add(to router: ServiceRouter) {
        router.get("events") { [self] request, _ in
            let after = try request.integer("after", in: 0...1 << 53) ?? 0
            await addBlocks()
            return try Response.json(history.withLock { $0.events.filter { $0.time > after } })
        }
    }

    /// See ``History/timeOfDay(at:)``.
    func timeOfDay(at blockTime: Int64) async -> Int64 {
        await addBlocks()
        return history.withLock { $0.timeOfDay(at: blockTime) }
    }

    /// `GET /history`.
    struct View: Encodable {
        /// The time of day at which the newest value begins, and milliseconds between two values.
        var end: Int64
        var step: Int64
        /// By names such as `cpu/attic`, in thousandths, and `app-memory/NAME` in MB. Oldest first.
        var values: [String: [UInt16?]]
        /// Newest first.
        var events: [History.Event]
    }

    /// The time of the newest event.
    var lastEvent: Int64 { history.withLock { $0.events.last?.time ?? 0 } }

    /// What has happened to an app or device after this time.
    func events(of subject: String, after time: Int64) -> [History.Event] {
        history.withLock { $0.events.filter { $0.time > time && $0.subject == subject } }
    }

    /// - Parameter app: see ``History/values(_:app:)``.
    func view(_ span: History.Span, app: String?) -> View {
        history.withLock { history in
            View(
                end: history.end(span), step: span.step, values: history.values(span, app: app),
                events: history.events.reversed()
            )
        }
    }
}
