import Contracts
import Identity

/// Founds a site: the expected number of nodes must sign the same genesis before the first block.
struct Founding: Sendable {
    /// Milliseconds after its last report for which a node counts as present.
    private static let presence: Int64 = 30_000
    /// Milliseconds without a change of who is present before that counts as complete: one more node may just be slower.
    private static let settlingTime: Int64 = 2_000
    /// So many more nodes than expected are remembered, to name them.
    private static let surplus = 16

    /// This node as the genesis must name it.
    private let member: Member
    private let here: NodeID
    private let site: String
    private let operatorKey: PublicKey
    private let parameters: SiteParameters
    private let network: IPv4Network
    private let expected: Int
    /// The only genesis that this node ever signs, with the signatures so far.
    private(set) var record: FoundingRecord?
    /// The nodes that report. A node is ready when all its services have started, and none is too old.
    private var present: [NodeID: (member: Member, isReady: Bool, at: Int64)] = [:]
    /// When a node in ``present`` was added, updated or removed, monotonic milliseconds.
    private var changedAt: Int64 = 0
    /// The genesis that each other node has signed.
    private var signed: [NodeID: (hash: Digest, signature: Signature)] = [:]
    private var answers = RateLimit(interval: 900)
    private var repeatedAt: Int64?

    /// - Parameter record: as stored; nil if this node has signed none yet.
    init(_ configuration: PlannerConfiguration, record: FoundingRecord?) {
        member = configuration.member
        here = configuration.here
        site = configuration.site
        operatorKey = configuration.operatorKey
        parameters = configuration.parameters
        network = configuration.network
        expected = configuration.expect
        self.record = record
    }

    // MARK: Inputs

    /// Decides, signs or adopts a genesis if that is possible now.
    mutating func proceed(at now: Int64) -> [PlannerAction] {
        if record == nil, !decide(at: now) { return [] }
        return sign() + begin()
    }

    mutating func receive(_ report: Report, of node: NodeID, at now: Int64) -> [PlannerAction] {
        if present[node] != nil || present.count < expected + Self.surplus {
            let member = Member(id: node, name: report.name, vrf: report.vrf)
            if present[node]?.member != member { changedAt = now }
            present[node] = (member, report.newestFormat >= SiteFormat.oldestPeer, now)
        }
        return remind(node) + proceed(at: now)
    }

    /// Another node has signed a genesis. If it has the settings of this node, this one signs the same members.
    mutating func receive(_ message: SignedGenesis, from sender: NodeID) -> [PlannerAction] {
        let genesis = message.genesis
        let bytes = genesis.signedBytes
        let signers = [sender] + genesis.members.map(\.id)
        guard let signer = signers.first(where: { $0.verifies(message.signature, of: bytes) }),
            signed[signer] != nil || signed.count < expected + Self.surplus
        else { return begin() }
        signed[signer] = (genesis.hash, message.signature)
        if record != nil {
            addSignatures()
            return begin()
        }
        guard genesis == self.genesis(of: genesis.members), genesis.members.count == expected,
            isAcceptable(genesis.members), genesis.members.allSatisfy(matchesReport)
        else { return [] }
        choose(genesis)
        return sign() + begin()
    }

    /// Another node has all signatures. They count only for the genesis that this node has signed.
    mutating func receive(_ other: FoundingRecord) -> [PlannerAction] {
        for entry in other.signatures { _ = record?.add(entry.signature, of: entry.member) }
        return begin()
    }

    /// Gossip has signed the genesis.
    mutating func receive(_ signature: Signature) -> [PlannerAction] {
        guard record?.add(signature, of: here) == true else { return [] }
        return publish() + begin()
    }

    /// The chain has begun with this record.
    mutating func end(with record: FoundingRecord) { self.record = record }

    // MARK: Messages

    /// Sends this node's signature.
    func publish(to node: NodeID? = nil) -> [PlannerAction] {
        guard let record, let own = record.signature(of: here) else { return [] }
        return [.publish(.genesis, SignedGenesis(genesis: record.genesis, signature: own).encoded, to: node)]
    }

    /// The least milliseconds until a signature is repeated. Every founder forwards it to every other one, which is much work in a large site.
    private var repeatInterval: Int64 { expected > QuietSite.meshLimit ? 500 * Int64(expected) : 0 }

    /// Called each second.
    mutating func repeatSignature(at now: Int64) -> [PlannerAction] {
        guard record != nil else { return [] }
        if now - (repeatedAt ?? now) < repeatInterval {
            repeatedAt = repeatedAt ?? now
            return []
        }
        repeatedAt = now
        return publish()
    }

    /// Answers the report of a founder whose signature is missing. If it has been away, it could otherwise make a
    /// genesis of its own before the next repetition.
    private func remind(_ node: NodeID) -> [PlannerAction] {
        guard repeatInterval > 0, let record, record.signature(of: node) == nil else { return [] }
        return record.genesis.members.contains { $0.id == node } ? publish(to: node) : []
    }

    /// Answers a node that still collects signatures though the site is founded.
    mutating func answer(_ node: NodeID, at now: Int64) -> [PlannerAction] {
        guard let record, answers.allows(node, at: now) else { return [] }
        return publish(to: node) + [.publish(.genesis, record.encoded, to: node)]
    }

    // MARK: Steps

    /// Chooses the present nodes as members, once they are as many as expected.
    /// - Returns: whether it has.
    private mutating func decide(at now: Int64) -> Bool {
        let stillPresent = present.filter { now - $0.value.at <= Self.presence }
        if stillPresent.count < present.count { changedAt = now }
        present = stillPresent
        guard members.count == expected, isAcceptable(members), present.values.allSatisfy(\.isReady),
            now - changedAt >= Self.settlingTime
        else { return false }
        choose(genesis(of: members))
        return true
    }

    private func genesis(of members: [Member]) -> Genesis {
        Genesis(site: site, operatorKey: operatorKey, parameters: parameters, network: network, members: members)
    }

    private mutating func choose(_ genesis: Genesis) {
        record = FoundingRecord(genesis: genesis)
        addSignatures()
    }

    private mutating func addSignatures() {
        guard let hash = record?.genesis.hash else { return }
        for (signer, entry) in signed where entry.hash == hash { _ = record?.add(entry.signature, of: signer) }
    }

    /// Stores the genesis before it is signed: a node signs only one.
    private func sign() -> [PlannerAction] {
        guard let record, record.signature(of: here) == nil else { return [] }
        return [
            .effect(.persistGenesis(record.encoded)),
            .effect(.sign(.genesis, SigningRequest(purpose: .genesis, bytes: record.genesis.signedBytes))),
        ]
    }

    private func begin() -> [PlannerAction] { record.map { $0.isComplete ? [.begin($0)] : [] } ?? [] }

    private var members: [Member] { present.values.map(\.member).sorted { $0.id < $1.id } }

    /// Whether a node's key for draws is the one in its own report, if that has arrived.
    private func matchesReport(_ member: Member) -> Bool {
        present[member.id].map { $0.member.vrf == member.vrf } ?? true
    }

    private func isAcceptable(_ members: [Member]) -> Bool {
        members.contains(member) && Set(members.map(\.name)).count == members.count
            && Self.refusal(of: parameters) == nil
    }

    /// Why no site can have these parameters; nil if one can.
    static func refusal(of parameters: SiteParameters) -> String? {
        guard Strategies.of(parameters) != nil else {
            return "the strategy \"\(parameters.strategy)\" is unknown; known are \(Strategies.names)"
        }
        guard parameters.absentAfter >= 3 * parameters.blockInterval else {
            return "a node would be absent after \(parameters.absentAfter) ms, which must be at least three times "
                + "the block interval of \(parameters.blockInterval) ms"
        }
        guard parameters.absentAfter >= parameters.idleInterval * 3 / 2 else {
            return "a node would be absent after \(parameters.absentAfter) ms, which must be at least one and a "
                + "half times the idle interval of \(parameters.idleInterval) ms"
        }
        do { _ = try SiteParameters(encoded: parameters.encoded) } catch {
            return "a cluster parameter is out of its range: \(error)"
        }
        return nil
    }

    // MARK: Status

    var status: FoundingStatus {
        let signed = record?.genesis.members.filter { record?.signature(of: $0.id) != nil } ?? []
        let missing = record?.genesis.members.filter { record?.signature(of: $0.id) == nil } ?? []
        return FoundingStatus(
            genesis: record.flatMap { $0.isComplete ? $0.genesis.hash : nil }, expected: expected, seen: members,
            signed: signed, missing: missing, pendingReason: pendingReason(missing))
    }

    private func pendingReason(_ missing: [Member]) -> String? {
        if record?.isComplete == true { return nil }
        if let refusal = Self.refusal(of: parameters) { return refusal }
        func list(_ members: [Member]) -> String {
            members.map { "\($0.name) (\($0.id.short))" }.joined(separator: ", ")
        }
        if let record {
            let hash = record.genesis.hash
            let others = signed.filter { $0.value.hash != hash }.keys.sorted().map { id in
                present[id]?.member ?? Member(id: id, name: "unnamed", vrf: .zero)
            }
            if !others.isEmpty {
                return "\(list(others)) signed another genesis than this node's \(hash.short): give all nodes the "
                    + "same cluster, operator, parameters, network and expected number, and start those that differ with an empty state"
            }
            return "waiting for the signatures of \(list(missing)): are they up, connected, and of this version?"
        }
        if members.count > expected {
            return "\(members.count) nodes are there but \(expected) are expected: \(list(members)). Stop those that "
                + "don't belong to this cluster or set the expected number (POISE_EXPECT) to \(members.count) on all"
        }
        if Set(members.map(\.name)).count < members.count {
            return "two nodes have one name: \(list(members)). Give each its own (POISE_NAME)"
        }
        if members.count == expected, members.contains(member) {
            return
                "all \(expected) expected nodes are there, and found the cluster as soon as all their services run in this version"
        }
        if members.count == expected {
            return "this node's own report is not among the \(expected) expected: is monitor up?"
        }
        return "\(members.count) of \(expected) expected nodes are there: \(list(members))"
    }
}
