public import Contracts
import Identity

/// Decides which other nodes may connect to this one, and which messages it takes from them. Until planner has sent a ``SiteAccess``,
/// nobody may.
public struct AccessList: Sendable {
    public enum Level: Sendable {
        case member
        /// An invited or former member. It may read the chain, and ask to become a member.
        case guest
    }

    private static let guestLimit = 64

    private let own: NodeID
    public var access: SiteAccess
    /// Nodes that have shown a valid invitation.
    private var guests: [NodeID: Invitation] = [:]

    /// - Parameter own: this node.
    public init(own: NodeID, access: SiteAccess = SiteAccess()) {
        self.own = own
        self.access = access
    }

    /// The rights of a node; nil for a stranger.
    ///
    /// - Parameter time: milliseconds since 1970.
    public func level(of node: NodeID, at time: Int64) -> Level? {
        if access.isOpen || node == own || access.members.contains(node) { return .member }
        if access.formerMembers.contains(node) { return .guest }
        return guests[node].flatMap { isValid($0, at: time) ? .guest : nil }
    }

    /// Makes a node a guest if its invitation is valid.
    public mutating func admit(_ join: Join, of node: NodeID, at time: Int64) {
        let invitation = join.invitation
        let keys = access.operatorKeys ?? access.operatorKey.map { [$0] } ?? []
        guard guests[node] != invitation, isValid(invitation, at: time), join.member.id == node,
            keys.contains(where: { $0.verifies(join.signature, of: invitation.signedBytes) }),
            invitation.key.verifies(join.proof, of: join.provenBytes)
        else { return }
        guests = guests.filter { isValid($0.value, at: time) }
        if guests.count < Self.guestLimit { guests[node] = invitation }
    }

    private func isValid(_ invitation: Invitation, at time: Int64) -> Bool {
        invitation.genesis == access.genesis && invitation.expires > time
            && !access.usedInvitations.contains(invitation.key)
    }

    /// What of a batch is taken. A guest may send only its own messages that concern the chain.
    public mutating func filter(_ batch: Batch, from peer: NodeID, _ level: Level, at time: Int64) -> Batch {
        var batch = batch
        batch.deliveries = batch.deliveries.filter { delivery in
            (level == .member || delivery.message.sender == peer) && accepts(delivery.message, at: time)
        }
        return batch
    }

    /// Members pass on messages of others, but only those of members and guests count. Otherwise one that lies could invent so many senders that
    /// there is no room for real ones.
    public mutating func accepts(_ message: SignedMessage, at time: Int64) -> Bool {
        if level(of: message.sender, at: time) == nil, message.kind == .transaction,
            case .join(let join)? = try? Transaction(encoded: message.payload.bytes)
        {
            admit(join, of: message.sender, at: time)
        }
        return switch level(of: message.sender, at: time) {
        case .member: true
        case .guest: Self.isAllowed(message)
        case nil: false
        }
    }

    private static func isAllowed(_ message: SignedMessage) -> Bool {
        switch message.kind {
        case .genesis, .status, .blocks, .snapshot: true
        case .transaction:
            if case .join? = try? Transaction(encoded: message.payload.bytes) { true } else { false }
        case .report, .leave, .election, .proposal, .vote: false
        }
    }
}
