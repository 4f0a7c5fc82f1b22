import ConsensusCore
import Contracts
import Runtime

/// Metrics of consensus.
final class ConsensusMetrics: Sendable {
    let registry = Metrics()

    func count(_ count: ElectionMetric) {
        switch count {
        case .sent(let type): message("sent", type)
        case .received(let type): message("received", type)
        case .refused(let reason): refused(reason)
        case .electionStarted: registry.count("poise_consensus_elections_total", "Elections that this node started.")
        case .leaderRejected:
            registry.count(
                "poise_consensus_rejected_leaders_total",
                "Leaders that this node no longer accepts after their blocks failed.")
        }
    }

    func refused(_ reason: String) {
        registry.count("poise_consensus_refused_total", "Refused messages and requests.", ["reason": reason])
    }

    func publishFailed(_ reason: String) {
        registry.count(
            "poise_consensus_publish_failures_total", "Messages that gossip did not accept.", ["reason": reason])
    }

    func storeCall(_ call: String, outcome: String) {
        registry.count(
            "poise_consensus_store_calls_total", "Calls to the cluster's etcd.", ["call": call, "outcome": outcome])
    }

    func show(_ leadership: Leadership, own: NodeID) {
        registry.set("poise_consensus_term", "The newest term that this node knows of.", to: Double(leadership.term))
        registry.set(
            "poise_consensus_is_leader", "1 while this node leads, else 0.", to: leadership.leader == own ? 1 : 0)
        registry.set(
            "poise_consensus_has_leader", "1 while this node accepts a leader, else 0.",
            to: leadership.leader == nil ? 0 : 1)
    }

    private func message(_ direction: String, _ type: String) {
        registry.count(
            "poise_consensus_messages_total", "Messages of the election.", ["direction": direction, "type": type])
    }
}
