import Contracts
import Glibc
import MigratorCore
import Runtime

/// Sends and receives the packets of ARP on one interface, whatever the device's firewall says.
final class AddressSocket: Sendable {
    private static let protocolNumber: UInt16 = 0x0806
    /// `PACKET_ADD_MEMBERSHIP` and `PACKET_MR_PROMISC` of packet(7), which Glibc doesn't export to Swift.
    private static let addMembership: Int32 = 1
    private static let promiscuousMembership: UInt16 = 1

    let file: Int32
    let hardware: HardwareAddress
    private let index: UInt32

    init(_ link: LocalInterface) throws {
        index = if_nametoindex(link.name)
        let file = socket(AF_PACKET, Int32(SOCK_DGRAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue), 0)
        var (own, length) = (Self.socketAddress(index, .broadcast), socklen_t(20))
        let isBound = own.withUnsafeMutableBytes { bytes in
            let address = bytes.baseAddress?.assumingMemoryBound(to: sockaddr.self)
            return file >= 0 && bind(file, address, length) == 0 && getsockname(file, address, &length) == 0
        }
        guard isBound, index != 0 else {
            let reason = errno == EPERM ? "migrator needs NET_RAW, as in device.yaml" : String(cString: strerror(errno))
            if file >= 0 { close(file) }
            throw SystemProgramError("ARP can't be used on \(link.name): \(reason)")
        }
        (self.file, hardware) = (file, HardwareAddress(Array(own[12..<18])))
    }

    deinit { close(file) }

    /// Keeps the interface promiscuous while the socket is open.
    ///
    /// Otherwise the Wi-Fi firmware of a Raspberry Pi handles ARP requests itself, and the notes in them never arrive.
    func makePromiscuous() throws {
        // The bytes of a `packet_mreq` without an address.
        var request = withUnsafeBytes(of: index, Array.init)
        request += withUnsafeBytes(of: Self.promiscuousMembership, Array.init)
        request += [UInt8](repeating: 0, count: 10)
        guard setsockopt(file, SOL_PACKET, Self.addMembership, request, socklen_t(request.count)) == 0 else {
            throw SystemProgramError("Wi-Fi can't be made promiscuous for ARP: \(String(cString: strerror(errno)))")
        }
    }

    /// The bytes of a `sockaddr_ll`.
    private static func socketAddress(_ index: UInt32, _ hardware: HardwareAddress) -> [UInt8] {
        let family = withUnsafeBytes(of: UInt16(AF_PACKET), Array.init)
        let kind = withUnsafeBytes(of: protocolNumber.bigEndian, Array.init)
        return [family, kind, withUnsafeBytes(of: index, Array.init), [0, 0, 0, 6], hardware.bytes, [0, 0]].flatMap(
            \.self)
    }

    /// One that can't be sent is like one that was lost.
    func send(_ packet: AddressPacket, to receiver: HardwareAddress) {
        let bytes = packet.bytes
        _ = Self.socketAddress(index, receiver).withUnsafeBytes {
            sendto(
                file, bytes, bytes.count, 0, $0.baseAddress?.assumingMemoryBound(to: sockaddr.self), socklen_t($0.count)
            )
        }
    }

    /// Those that have arrived, but not all of a flood.
    func receive() -> [AddressPacket] {
        var (packets, buffer) = ([AddressPacket](), [UInt8](repeating: 0, count: 28))
        for _ in 0..<1_000 {
            let count = recv(file, &buffer, buffer.count, 0)
            guard count >= 0 else { break }
            if count == buffer.count, let packet = AddressPacket(buffer) { packets.append(packet) }
        }
        return packets
    }

    /// Asks for a second who has an address.
    func owner(of address: IPv4Address) async throws -> HardwareAddress? {
        for _ in 0..<4 {
            send(AddressPacket(sender: hardware, target: address), to: .broadcast)
            try await Task.sleep(for: .milliseconds(250))
            if let answer = receive().first(where: { $0.claim == address }) { return answer.sender }
        }
        return nil
    }
}
