import Contracts
import PlannerCore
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
    /// The addresses of the apps.
    package var network: IPv4Network
    /// The site's own address, and the name of the device that has it.
    package var address: IPv4Address?
    package var addressHolder: String?
    /// For the plan of the next block.
    package var parameters: SiteParameters
    package var scheduled: Scheduled?
    package var members: [Member]

    package init(_ state: SiteState, site: String) {
        self.site = site
        genesis = state.genesis
        height = state.height
        id = state.head
        time = state.time
        term = state.term
        stateRoot = state.root
        operatorKey = state.operatorKey
        operators = state.operators
        revokedKeys = state.revokedKeys.isEmpty ? nil : state.revokedKeys.map(\.key)
        unencrypted = state.devicesWithoutTunnel.isEmpty ? nil : state.devicesWithoutTunnel
        format = state.format
        network = state.network
        (address, addressHolder) = (state.address, state.addressHolder)
        parameters = state.parameters
        scheduled = state.scheduled.map { Scheduled(height: $0.height, parameters: $0.parameters) }
        members = state.members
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

/// The founding document: `GET /chain/genesis`.
package struct ChainGenesis: Codable, Hashable, Sendable {
    package var hash: Digest
    package var genesis: Genesis
    /// In the order in which they happened.
    package var recoveries: [RecoverySummary]
    /// The encoded document with its members' signatures and the recoveries, as `planner chain verify` checks it.
    package var signed: Base64Bytes

    /// - Parameter signed: the encoded `FoundingRecord`.
    package init(_ genesis: Genesis, signed: [UInt8]) throws {
        (hash, self.genesis, self.signed) = (genesis.hash, genesis, Base64Bytes(signed))
        recoveries = try FoundingRecord(encoded: signed).recoveries.map(RecoverySummary.init)
    }
}

/// A committed block in its own encoding, for programs that verify blocks themselves: `GET /chain/blocks?raw=true`.
package struct RawBlock: Codable, Hashable, Sendable {
    package var height: UInt64
    package var id: Digest
    package var block: Base64Bytes
    package var certificate: Base64Bytes

    package init(_ committed: CommittedBlock) {
        height = committed.height
        id = committed.id
        block = Base64Bytes(committed.block)
        certificate = Base64Bytes(committed.certificate)
    }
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
