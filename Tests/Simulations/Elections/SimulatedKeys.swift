import ConsensusCore
import Contracts
import Identity

/// The keys of a simulated node.
struct SimulatedKeys: Sendable {
    let id: NodeID
    let vrf: VRFKey
    let sign: @Sendable ([UInt8]) -> Signature
    let draw: @Sendable (_ alpha: [UInt8]) -> VRFProof

    /// Hashes instead of signatures, which are faster. Anybody could forge them, but no simulated node does.
    static func hashes(_ index: Int) -> SimulatedKeys {
        let first = UInt8(index / 250)
        let id = NodeID(unchecked: [first] + [UInt8](repeating: UInt8(index % 250 + 1), count: 31))
        let vrf = VRFKey(unchecked: id.bytes)
        return SimulatedKeys(
            id: id, vrf: vrf, sign: { hashSignature(of: id, $0) }, draw: { hashProof(of: vrf, $0) })
    }

    /// Ed25519 and RFC 9381, as on a real device.
    static func real(_ index: Int) -> SimulatedKeys {
        let seed = Digest(of: [UInt8(index / 256), UInt8(index % 256)], domain: "simulated-key").bytes
        guard let key = SigningKey(seed: seed) else { preconditionFailure("a digest is as long as a seed") }
        return SimulatedKeys(
            id: key.nodeID, vrf: key.vrf.publicKey, sign: { key.sign($0) }, draw: { key.vrf.prove($0) })
    }

    static let hashChecks = ElectionChecks(
        signs: { hashSignature(of: $0, $2) == $1 },
        draws: { key, proof, alpha in hashProof(of: key, alpha) == proof ? hashOutput(of: proof) : nil })

    /// Accepts everything.
    static let noChecks = ElectionChecks(
        signs: { _, _, _ in true }, draws: { _, proof, _ in hashOutput(of: proof) })

    private static func hashSignature(of node: NodeID, _ bytes: [UInt8]) -> Signature {
        let half = Digest(of: node.bytes + bytes, domain: "simulated-signature").bytes
        return Signature(unchecked: half + half)
    }

    private static func hashProof(of key: VRFKey, _ alpha: [UInt8]) -> VRFProof {
        let part = Digest(of: key.bytes + alpha, domain: "simulated-draw").bytes
        var bytes = part
        while bytes.count < VRFProof.count { bytes += part }
        return VRFProof(unchecked: Array(bytes.prefix(VRFProof.count)))
    }

    private static func hashOutput(of proof: VRFProof) -> VRFOutput {
        let half = Digest(of: proof.bytes, domain: "simulated-output").bytes
        return VRFOutput(unchecked: half + half)
    }
}
