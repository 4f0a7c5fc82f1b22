import Contracts

/// Silent nodes that probably come back with their data: see docs/decisions/0061-a-restart-is-not-a-loss.md.
extension SiteState {
    /// Milliseconds of block time from its last report for which such a node is waited for. Block time stands still while the site does.
    public static let restartTime: Int64 = 300_000

    /// Whether the node has announced its stop, and still has time to come back.
    func isRestarting(_ node: NodeID) -> Bool {
        guard let record = nodes[node] else { return false }
        return record.phase != .running && time - record.seenAt < Self.restartTime
    }

    /// Why the apps of a silent node don't start on older or empty data yet; nil if they may.
    func reasonToWait(for node: NodeID) -> AppReason? {
        guard let record = nodes[node], record.report?.run != nil, time - record.seenAt < Self.restartTime else {
            return nil
        }
        let minutes = "\(Self.restartTime / 60_000)"
        if isRestarting(node) { return AppReason(.awaitsShutDownDevice, minutes, name(of: node)) }
        let others = members.compactMap { $0.id == node ? nil : nodes[$0.id] }
        // The first blocks after a power cut may have no reports at all.
        let hasOutlived = others.contains { $0.seenAt > record.seenAt + parameters.absentAfter / 2 }
        let haveRestarted =
            record.call == .silenceSinceStart || others.contains { $0.restartedAt.map { $0 > record.seenAt } ?? false }
        return haveRestarted || !hasOutlived ? AppReason(.awaitsPower, minutes, name(of: node)) : nil
    }
}
