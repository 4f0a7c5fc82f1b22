import Contracts

/// Transactions that no block has yet, in order of arrival, and the newest report of each node.
struct TransactionPool: Sendable {
    static let senderLimit = 512
    static let limit = 4_096

    struct Entry: Sendable {
        let message: SignedMessage
        let transaction: Transaction
        /// Monotonic milliseconds.
        let since: Int64
    }

    struct PooledReport: Sendable {
        let message: SignedMessage
        let report: Report
        /// When it arrived, monotonic milliseconds.
        let at: Int64
    }

    private(set) var entries: [Entry] = []
    private var keys: Set<MessageKey> = []
    private(set) var reports: [NodeID: PooledReport] = [:]

    enum Outcome: Equatable { case added, known, full }

    /// - Precondition: the message's signature is verified.
    mutating func add(_ message: SignedMessage, _ transaction: Transaction, at now: Int64) -> Outcome {
        let key = MessageKey(message)
        guard !keys.contains(key) else { return .known }
        guard entries.count < Self.limit,
            entries.lazy.filter({ $0.message.sender == message.sender }).count < Self.senderLimit
        else { return .full }
        keys.insert(key)
        entries.append(Entry(message: message, transaction: transaction, since: now))
        return .added
    }

    mutating func add(_ report: Report, in message: SignedMessage, at now: Int64) {
        if let known = reports[message.sender], known.message.sequence >= message.sequence { return }
        reports[message.sender] = PooledReport(message: message, report: report, at: now)
    }

    /// Removes transactions that are in the chain or can have no effect any more.
    ///
    /// - Parameter isRenamed: whether the chain has a new name, which makes what names the old one void.
    /// - Returns: what was removed, and why; nil if it is in the chain.
    mutating func prune(_ state: SiteState, isRenamed: Bool = false) -> [(entry: Entry, refusal: Refusal?)] {
        var removed: [(Entry, Refusal?)] = []
        entries.removeAll { entry in
            let sender = entry.message.sender
            if state.nodes[sender]?.transactions.contains(entry.message.sequence) == true {
                removed.append((entry, nil))
                return true
            }
            do throws(Refusal) {
                let sequence = entry.message.sequence
                if isRenamed { try state.authenticate(entry.transaction, sender: sender) }
                try state.check(entry.transaction, sender: sender, sequence: sequence, at: state.time + 1)
                return false
            } catch {
                removed.append((entry, error))
                return true
            }
        }
        for (entry, _) in removed { keys.remove(MessageKey(entry.message)) }
        return removed
    }

    /// `sender`'s transactions, oldest first.
    func pending(of sender: NodeID) -> [Entry] { entries.filter { $0.message.sender == sender } }

    /// Nodes for which a call waits for a block.
    var calledNodes: Set<NodeID> {
        Set(entries.compactMap { if case .call(let call) = $0.transaction { call.node } else { nil } })
    }

    /// The reports for the block after `state`. Not those that a called node has sent before its silence: they would count as an answer, and its
    /// apps would start elsewhere later. But one with other facts may say that the node shuts down.
    ///
    /// - Parameter committedAt: when this node has committed the last block of `state`, monotonic milliseconds.
    func newestReports(after state: SiteState, committedAt: Int64, at now: Int64) -> [SignedMessage] {
        let called = calledNodes
        // An answer must not grow too old by waiting for this block: in a slow site the next one comes too late.
        let waitBegan = max(committedAt, now - state.parameters.idleInterval)
        return reports.values.filter { pooled in
            let node = pooled.message.sender
            let isCalledInChain = state.nodes[node]?.call != nil
            let age = (isCalledInChain ? waitBegan : now) - pooled.at
            guard isCalledInChain || called.contains(node), age >= state.noticeTime / 2 else { return true }
            // The answers of such a node come in bursts, with seconds between them.
            if state.nodes[node].map({ !$0.absent && $0.slowness.contains(.network) }) == true { return true }
            return state.nodes[node]?.absent == false
                && state.news(in: pooled.report, sequence: pooled.message.sequence, of: node) == .facts
        }.map(\.message).sorted { $0.sender < $1.sender }
    }
}
