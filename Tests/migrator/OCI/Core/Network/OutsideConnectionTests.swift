import Testing

@testable import OCICore

@Suite struct OutsideConnectionTests {
    private typealias End = (host: [UInt8], port: UInt16)

    private let app: End = ([10, 99, 0, 2], 7)
    private let peer: End = ([192, 168, 7, 9], 40_000)

    private func sourcePort(replyFrom source: End, to target: End) -> UInt16? {
        func address(_ end: End) -> SocketAddress {
            SocketAddress(([2, 0] + end.port.networkBytes + end.host).padded(to: 16))
        }
        let hosts = nested(1, attribute(1, source.host), attribute(2, target.host))
        let ports = nested(2, attribute(2, source.port.networkBytes), attribute(3, target.port.networkBytes))
        let entry = NetlinkMessage(0x100, [], [2, 0, 0, 0], nested(2, hosts, ports))
        return OutsideConnection(own: address(app), peer: address(peer))?.sourcePort(in: entry)
    }

    @Test func onlyAConnectionThatTheAppHasOpenedHasAnotherPort() {
        #expect(sourcePort(replyFrom: peer, to: (app.host, 16_384)) == 16_384)
        #expect(sourcePort(replyFrom: peer, to: app) == nil)
        #expect(sourcePort(replyFrom: app, to: peer) == nil)
    }
}
