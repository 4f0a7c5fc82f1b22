import Contracts
import GossipCore
import Identity
import Testing

@Suite struct AddressBeaconTests {
    @Test func onlyAnUnchangedDatagramOfTheSameChainCounts() {
        let chain = Digest(of: [1], domain: "test")
        let datagram = AddressBeacon.datagram(of: "10.78.5.2:7700", in: chain)
        #expect(AddressBeacon.address(in: datagram, of: chain) == "10.78.5.2:7700")
        #expect(AddressBeacon.address(in: datagram, of: .zero) == nil)
        for index in datagram.indices {
            var changed = datagram
            changed[index] ^= 1
            #expect(AddressBeacon.address(in: changed, of: chain) == nil)
            #expect(AddressBeacon.address(in: Array(datagram[..<index]), of: chain) == nil)
        }
    }
}
