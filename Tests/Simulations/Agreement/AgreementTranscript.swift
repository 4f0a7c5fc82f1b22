import Contracts
import PlannerCore

/// Small histories of agreement on one block, to be read: docs/internals/agreement/*.txt.
public enum AgreementTranscript: String, CaseIterable, Sendable {
    case calmHeight = "calm-height"
    case silentLeader = "silent-leader"
    case lyingLeader = "lying-leader"
    case lock
    case doubleVote = "double-vote"

    private var title: String {
        switch self {
        case .calmHeight: "A calm height: the elected leader proposes a block, and everybody agrees."
        case .silentLeader:
            "The elected leader is silent. After three seconds the others give the round up; the next one succeeds."
        case .lyingLeader:
            "The elected leader proposes one block to one half and another to the other. Neither gets a quorum."
        case .lock:
            "A member locks a block in round 0 that the others could not agree on. It refuses the next one, and proposes its own again."
        case .doubleVote:
            "A member prevotes the block to all, and nil to one of them as well. That one reports both votes, for which the chain removes the member."
        }
    }

    public var text: String {
        var network = AgreementNetwork(leader: 0)
        switch self {
        case .calmHeight: break
        case .silentLeader: network.corrupt(0)
        case .lyingLeader:
            network.corrupt(0)
            let (first, second) = (network.build(by: 0), network.build(by: 0))
            network.propose(first, by: 0, to: [1])
            network.propose(second, by: 0, to: [2, 3])
        case .lock: Self.loseVotes(&network)
        case .doubleVote:
            // Its agreement votes for the block that is proposed.
            network.prevote(nil, by: 3, to: [1])
        }
        network.run()
        return ([title, ""] + network.lines).joined(separator: "\n") + "\n"
    }

    /// In round 0 one member gets a quorum of prevotes, but nothing that it sends arrives. In round 1 another one doesn't get the proposal.
    private static func loseVotes(_ network: inout AgreementNetwork) {
        let locked = network.proposer(of: 2)
        let deaf = (1...3).first { $0 != locked && $0 != network.proposer(of: 1) } ?? 0
        network.loses = { message, sender, receiver in
            switch message {
            case .proposal(let proposal, _):
                return proposal.proposal.round < 2 && receiver == deaf
            case .vote(let vote): return vote.vote.round == 0 && sender == locked
            }
        }
    }
}
