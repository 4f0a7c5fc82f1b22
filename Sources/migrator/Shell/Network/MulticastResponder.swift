import Contracts
import Dispatch
import Glibc
import MigratorCore
import Runtime
import Synchronization

/// Answers for the apps' names that end in `.local`, while this device has the site's address. It works beside Avahi.
final class MulticastResponder: Sendable {
    /// Only used under the lock.
    private struct Listener: @unchecked Sendable {
        let link: LocalInterface
        let source: any DispatchSourceRead
    }

    private let listener = Mutex<Listener?>(nil)
    private let names = Mutex<WebNames?>(nil)
    private let queue = DispatchQueue(label: "poise.multicast")
    private let keeper: AddressKeeper

    init(_ keeper: AddressKeeper) { self.keeper = keeper }

    func update(_ new: WebNames, _ link: LocalInterface) throws {
        names.withLock { $0 = new }
        let isNeeded = new.address != nil && new.names.contains { $0.hasSuffix(".local") }
        listener.withLock { $0?.link != link || !isNeeded ? $0.take() : nil }?.source.cancel()
        guard isNeeded, listener.withLock({ $0 == nil }) else { return }
        let file = try Self.open(on: link)
        let made = Listener(link: link, source: DispatchSource.makeReadSource(fileDescriptor: file, queue: queue))
        made.source.setEventHandler { [self] in respond(file, link) }
        made.source.setCancelHandler { close(file) }
        made.source.resume()
        listener.withLock { $0 = made }
    }

    private static var group: sockaddr_in { sockaddr_in(MulticastQuery.group, port: MulticastQuery.port) }

    /// It is bound to the group, so it takes no packet from another program that has the port.
    private static func open(on link: LocalInterface) throws -> Int32 {
        let file = socket(AF_INET, Int32(SOCK_DGRAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue), 0)
        func set(_ level: Int32, _ option: Int32, _ value: some BitwiseCopyable) -> Bool {
            withUnsafeBytes(of: value) { setsockopt(file, level, option, $0.baseAddress, socklen_t($0.count)) == 0 }
        }
        var address = group
        let (own, ip) = (in_addr(s_addr: link.address.number.bigEndian), Int32(IPPROTO_IP))
        guard set(SOL_SOCKET, SO_REUSEADDR, Int32(1)), set(ip, IP_MULTICAST_IF, own),
            set(ip, IP_MULTICAST_TTL, Int32(255)),
            set(ip, IP_ADD_MEMBERSHIP, ip_mreq(imr_multiaddr: address.sin_addr, imr_interface: own)),
            address.asGeneric({ bind(file, $0, sockaddr_in.length) }) == 0
        else {
            let reason = String(cString: strerror(errno))
            close(file)
            throw SystemProgramError(
                "names that end in .local get no answer, because UDP port 5353 can't be used: \(reason)")
        }
        return file
    }

    private func respond(_ file: Int32, _ link: LocalInterface) {
        var (buffer, client, length) = ([UInt8](repeating: 0, count: 1_500), sockaddr_in(), sockaddr_in.length)
        let count = client.asGeneric { recvfrom(file, &buffer, 1_500, 0, $0, &length) }
        let isSimple = client.sin_port != MulticastQuery.port.bigEndian
        guard count > 0, keeper.isHolder, let web = names.withLock({ $0 }), let address = web.address,
            let answer = MulticastQuery(Array(buffer[..<count]))?.answer(
                for: web.names, at: address, isSimple: isSimple)
        else { return }
        var receiver = isSimple ? client : Self.group
        _ = receiver.asGeneric { sendto(file, answer, answer.count, 0, $0, sockaddr_in.length) }
    }
}
