import Contracts
import PlannerDocuments
import Runtime

/// The last block and the site after it: `GET /chain/head`.
package struct ChainHead: Codable, Hashable, Sendable {
    /// A change of the parameters that the operator has ordered.
    package struct Scheduled: Codable, Hashable, Sendable {
        /// The first block that is planned with it.
        package var height: UInt64
        package var parameters: SiteParameters

        package init(height: UInt64, parameters: SiteParameters) {
            (self.height, self.parameters) = (height, parameters)
        }
    }

    package var site: String
    package var genesis: Digest
    package var height: UInt64
    /// The block's ID; zeros before the first.
    package var id: Digest
    /// Block time, milliseconds since 1970; 0 before the first.
    package var time: Int64
    /// The time that a block would have now. In a quiet site the last one may be a minute old.
    package var now: Int64?
    /// False while this node doubts that it has all blocks, as after its start.
    package var isUpToDate: Bool?
    package var term: UInt64
    package var stateRoot: Digest
    /// That of the genesis.
    package var operatorKey: PublicKey
    /// If set, these take its place.
    package var operators: OperatorKeys?
    package var revokedKeys: [PublicKey]?
    /// The devices that lack WireGuard while the site encrypts.
    package var unencrypted: [String]?
    /// What all devices can read.
    package var format: UInt32?
    /// Of the devices that run apps, each once.
    package var architectures: [String]?
    /// The addresses of the apps.
    package var network: IPv4Network
    /// The site's own address, and the name of the device that has it.
    package var address: IPv4Address?
    package var addressHolder: String?
    /// For the plan of the next block.
    package var parameters: SiteParameters
    package var scheduled: Scheduled?
    package var members: [Member]

    package init(
        site: String, genesis: Digest, height: UInt64, id: Digest, time: Int64, now: Int64? = nil, term: UInt64,
        stateRoot: Digest, operatorKey: PublicKey, operators: OperatorKeys? = nil, revokedKeys: [PublicKey]? = nil,
        unencrypted: [String]? = nil, format: UInt32? = nil, network: IPv4Network, address: IPv4Address? = nil,
        addressHolder: String? = nil, parameters: SiteParameters, scheduled: Scheduled? = nil, members: [Member]
    ) {
        self.site = site
        self.genesis = genesis
        self.height = height
        self.id = id
        self.time = time
        self.now = now
        self.term = term
        self.stateRoot = stateRoot
        self.operatorKey = operatorKey
        self.operators = operators
        self.revokedKeys = revokedKeys
        self.unencrypted = unencrypted
        self.format = format
        self.network = network
        self.address = address
        self.addressHolder = addressHolder
        self.parameters = parameters
        self.scheduled = scheduled
        self.members = members
    }
}

extension ChainHead {
    package var operatorKeys: [OperatorKey] {
        operators?.valid ?? [OperatorKey(key: operatorKey, name: OperatorKey.foundingName)]
    }

    package func member(named name: String) throws(InputError) -> Member {
        guard let member = members.first(where: { $0.name == name }) else {
            throw InputError("there is no node `\(name.prefix(80))`", "the nodes are \(members.names)")
        }
        return member
    }
}

extension [Member] {
    /// For people: `pi1, pi2`.
    package var names: String { map(\.name).sorted().joined(separator: ", ") }
}

/// The body of `POST /orders`.
package struct OrderRequest: Codable, Sendable {
    /// An encoded `SignedOrder`.
    package var order: Base64Bytes

    package init(order: Base64Bytes) { self.order = order }

    package func decoded() throws(Problem) -> SignedOrder {
        do { return try SignedOrder(encoded: order.bytes) } catch {
            throw Problem(400, "bad-order", "the order can't be decoded: \(error)")
        }
    }
}

/// The genesis that the operator signs to recover a site: `GET /chain/recovery`.
package struct RecoveryDraft: Codable, Hashable, Sendable {
    /// The chain's name after the recovery.
    package var hash: Digest
    package var genesis: Genesis
    /// ``genesis`` in its own encoding.
    package var encoded: Base64Bytes

    package init(_ genesis: Genesis) {
        hash = genesis.hash
        self.genesis = genesis
        encoded = Base64Bytes(genesis.encoded)
    }
}

/// The body of `POST /recoveries`.
package struct RecoveryRequest: Codable, Sendable {
    /// An encoded `Recovery`.
    package var recovery: Base64Bytes
    /// Also if a lost member answers, or if there is a quorum that makes no blocks.
    package var force: Bool?
}
