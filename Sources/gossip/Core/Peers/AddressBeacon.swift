public import Contracts
import Identity

/// The datagram by which a device broadcasts a new address. Otherwise devices that have all got new ones, as from a new
/// router, would never find each other.
///
/// It is only a hint: TLS decides who answers there. Its digest needs the chain's name, which strangers don't know. So
/// they can't keep a device busy with other addresses.
public enum AddressBeacon {
    /// Bytes.
    public static let sizeLimit = digestSize + PeerAddress.limit
    private static let digestSize = Digest.zero.bytes.count

    /// - Parameter address: `host:port`
    public static func datagram(of address: String, in chain: Digest) -> [UInt8] {
        Digest(of: chain.bytes + address.utf8, domain: "poise/address-beacon/1").bytes + address.utf8
    }

    /// Nil unless a device of this chain has made the datagram.
    public static func address(in bytes: [UInt8], of chain: Digest) -> String? {
        let address = String(decoding: bytes.dropFirst(digestSize), as: UTF8.self)
        return datagram(of: address, in: chain) == bytes ? address : nil
    }
}
