import Contracts

// A voter that answers a ping has heard this device. It won't call the device for half the time to absence, and passes
// on the call of any other. So such answers prolong a lease without a block.
extension GossipMachine {
    /// Milliseconds by which a heartbeat differs from the last one at least.
    private static let heartbeatStep: Int64 = 500

    /// Call it when a peer has answered a batch.
    mutating func sendHeartbeat(now: Int64) {
        guard let neighbourhood, let terms = neighbourhood.site.lease, neighbourhood[key.nodeID]?.isAbsent == false,
            !hasLeft, !isHeld, canReport(now: now)
        else { return }
        let askedAt = peers.values.filter { neighbourhood[$0.id]?.isVoter == true }.compactMap(\.lastRoundTrip)
            .map { $0.endedAt - $0.duration }.sorted(by: >)
        guard terms.voters > 0, let start = askedAt.dropFirst(terms.voters - 1).first else { return }
        // These voters have the report that announces the end.
        let isAwaited = phase.value == .ending && start >= phase.since
        // The chain's patience with a slow network ends with a report, whose block this device may never see.
        let staysSlow =
            neighbourhood[key.nodeID]?.call == nil
            && peers.values.compactMap(\.lastRoundTrip).allSatisfy { $0.duration >= SlownessDetector.slowRoundTrip }
        let silence = staysSlow ? terms.absentAfter : neighbourhood.site.absentAfter
        let until = start + LeaseTerms.duration(within: max(silence, isAwaited ? LeaseTerms.restartTime : 0))
        guard until > now, abs(until - leaseUntil) >= Self.heartbeatStep else { return }
        leaseUntil = until
        effects.append(.heartbeat(Heartbeat(leaseUntil: until)))
    }
}
