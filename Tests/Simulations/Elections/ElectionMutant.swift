/// A bug that is made on purpose, to prove that the checks notice it.
public enum ElectionMutant: String, Sendable, CaseIterable {
    /// After a crash the disk has lost all writes.
    case voteNotPersisted = "vote-not-persisted"
    /// A node forgets its vote when the next message comes.
    case votesTwice = "votes-twice"
    /// Signatures and random outputs are not checked.
    case certificateUnchecked = "certificate-unchecked"
    /// The clock of a leader stands still, so that its lease never ends.
    case expiredLeaseHonoured = "expired-lease-honoured"
    /// After a while a leader sends nothing more.
    case fallsSilent = "falls-silent"

    /// Faults that show it soon.
    var faults: ElectionFaults {
        var faults = ElectionFaults.all
        if self == .expiredLeaseHonoured {
            // The lease must end while the leader is cut off and active.
            faults.partition = 20
            faults.crash = 10
            faults.pause = 0
            faults.network.delay = 1...20
        }
        return faults
    }

    /// The engines that can have it.
    public var engines: [String] {
        switch self {
        case .voteNotPersisted, .votesTwice, .fallsSilent: ["raft", "paxos"]
        case .certificateUnchecked: ["raft", "paxos", "poet"]
        case .expiredLeaseHonoured: ["paxos", "etcd"]
        }
    }
}
