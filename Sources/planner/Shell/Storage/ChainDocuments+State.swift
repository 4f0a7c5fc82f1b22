import Contracts
import PlannerAPI
import PlannerCore
import Runtime

extension ChainHead {
    package init(_ state: SiteState, site: String) {
        self.init(
            site: site, genesis: state.genesis, height: state.height, id: state.head, time: state.time,
            term: state.term,
            stateRoot: state.root, operatorKey: state.operatorKey, operators: state.operators,
            revokedKeys: state.revokedKeys.isEmpty ? nil : state.revokedKeys.map(\.key),
            unencrypted: state.devicesWithoutTunnel.isEmpty ? nil : state.devicesWithoutTunnel, format: state.format,
            network: state.network, address: state.address, addressHolder: state.addressHolder,
            parameters: state.parameters,
            scheduled: state.scheduled.map { Scheduled(height: $0.height, parameters: $0.parameters) },
            members: state.members)
    }
}

/// The founding document: `GET /chain/genesis`.
package struct ChainGenesis: Codable, Hashable, Sendable {
    package var hash: Digest
    package var genesis: Genesis
    /// In the order in which they happened.
    package var recoveries: [RecoverySummary]
    /// The encoded document with its members' signatures and the recoveries, as `poise chain verify` checks it.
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
