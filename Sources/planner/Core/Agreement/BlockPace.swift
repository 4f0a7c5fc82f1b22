import Contracts

/// When the running height starts: soon if there is something to decide, and else after the idle or the quiet interval.
///
/// If a node is silent, it starts as soon as the block can declare that node absent, and apps that have lost their node don't wait long for a
/// new one. Another member's proposal starts it earlier, as clocks differ. But not at once: else a lying leader could make every disk write
/// block after block.
struct BlockPace: Sendable {
    /// Milliseconds after a commit at which a proposal, or an app that waits, starts the next height at the latest.
    private static let longestHaste: Int64 = 500
    /// Milliseconds after a commit at which it starts if clients wait for nothing but this block.
    private static let shortestPause: Int64 = 50
    /// Milliseconds for which the other voters leave news to the leader.
    private static let leadersTime: Int64 = 2_000

    /// Whether a valid block is proposed.
    var hasProposal = false
    /// Whether the block changes something.
    var isUrgent = false
    private(set) var isAtRest = false

    private var parameters = SiteParameters()
    /// Times are monotonic milliseconds.
    private(set) var openedAt: Int64 = 0
    /// Whether an app waits for its node, or for that node's lease.
    private var isAwaited = false
    /// The nodes of such apps that have not reported since. The block gives a lease only with a report.
    private var unreported: Set<NodeID> = []
    /// Whether the block lets the packets of an app pass that has arrived on another device.
    private var endsPause = false
    private var timeUntilAbsence: Int64?
    /// When a site at rest has a reason for a block.
    private var newsAt: Int64?
    private var reviewedAt: Int64 = 0
    /// A review takes about as long as the check of a block, so it is rarer in a large site.
    private var reviewInterval: Int64 = 0

    init() {}

    init(after state: SiteState, _ plan: Plan, _ pool: TransactionPool, at now: Int64) {
        (parameters, openedAt, reviewedAt) = (state.parameters, now, now)
        // A device gets its lease from blocks, and some apps are paused without one.
        let needsLease = state.apps.values.contains { $0.phase.isPlaced && $0.specification.isolated == .freeze }
        isUrgent = needsLease || !plan.isEmpty
        unreported = Set(plan.assignments.map(\.node) + state.nodesThatHaveBegunWithoutLease)
        isAwaited = !unreported.isEmpty
        timeUntilAbsence = state.timeUntilAbsence
        // `SiteState.isAtRest` can't ask for the format: the times of stored blocks are checked with it.
        isAtRest = state.isAtRest && !state.awaitsFormat
        reviewInterval = 500 + 5 * Int64(state.members.count + state.apps.count)
        if !pool.entries.isEmpty { noteTransactions(in: pool, after: state) }
    }

    mutating func noteTransactions(in pool: TransactionPool, after state: SiteState) {
        isUrgent = true
        endsPause = pool.entries.contains { state.confirmsArrival($0.transaction, from: $0.message.sender) }
    }

    /// - Returns: whether the block has waited for it.
    mutating func noteReport(of node: NodeID) -> Bool { unreported.remove(node) != nil }

    /// Monotonic milliseconds.
    var start: Int64 {
        let haste = min(parameters.blockInterval / 2, Self.longestHaste)
        if endsPause || isAwaited && unreported.isEmpty { return openedAt + min(haste, Self.shortestPause) }
        if hasProposal || isAwaited { return openedAt + haste }
        var interval = isUrgent ? parameters.blockInterval : parameters.idleInterval
        if isAtRest, !isUrgent, let quiet = parameters.quietInterval {
            interval = min(quiet, newsAt.map { max(interval, $0 - openedAt) } ?? quiet)
        }
        if let timeUntilAbsence { interval = min(interval, max(timeUntilAbsence, parameters.blockInterval / 2)) }
        return openedAt + interval
    }

    mutating func noteNews(isLeader: Bool, at now: Int64) {
        newsAt = min(newsAt ?? .max, now + (isLeader ? 0 : Self.leadersTime + reviewInterval))
    }

    /// Whether it is time to find out if a block would decide something.
    mutating func takeReview(isLeader: Bool, at now: Int64) -> Bool {
        let interval = reviewInterval + (isLeader ? 0 : 2 * Self.leadersTime)
        guard isAtRest, !isUrgent, newsAt == nil, now - reviewedAt >= interval else { return false }
        reviewedAt = now
        return true
    }
}

extension SiteState {
    /// Where the last block of a quiet site has begun a start or a move, though the lease comes only with the next one.
    fileprivate var nodesThatHaveBegunWithoutLease: [NodeID] {
        guard parameters.isQuiet else { return [] }
        return apps.values.filter { $0.since == time && ($0.phase == .placed || $0.phase == .moving) }
            .compactMap(\.node).filter { nodes[$0]?.reportedAt != time }
    }

    /// Whether it is the receipt that ends a move or a takeover.
    fileprivate func confirmsArrival(_ transaction: Transaction, from sender: NodeID) -> Bool {
        guard case .receipt(let receipt) = transaction, receipt.outcome == .running, let app = apps[receipt.app] else {
            return false
        }
        if let move = app.move { return move.to == sender && move.incarnation == receipt.incarnation }
        return app.isTakingOver && app.isCurrent(on: sender, as: receipt.incarnation)
    }
}
