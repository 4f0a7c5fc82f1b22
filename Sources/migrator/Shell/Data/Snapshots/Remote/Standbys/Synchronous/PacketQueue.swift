import CLinux
import Contracts
import Glibc
import Logging
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization

/// The packets that an app has sent, and that wait in the kernel. They are dropped when this is released.
///
/// One thread at a time may use it.
final class PacketQueue {
    /// `NETLINK_NETFILTER`.
    private static let netfilter: Int32 = 12
    /// The kernel's memory for the message about one packet.
    private static let messageCost: Int32 = 2_048

    let socket: OpenFile
    private let messages: PacketQueueMessages
    private var buffer = [UInt8](repeating: 0, count: 1_024)
    /// The last packet that was received and not released.
    private var newest: UInt32?

    /// - Throws: also while another reader has the queue.
    init(of address: IPv4Address) throws {
        let name = "the queue for the packets of \(address)"
        let type = Int32(SOCK_RAW.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue)
        messages = PacketQueueMessages(of: address)
        socket = try OpenFile(Glibc.socket(AF_NETLINK, type, Self.netfilter), name)
        var size = Int32(PacketQueueMessages.packetLimit) * Self.messageCost
        setsockopt(socket.descriptor, SOL_SOCKET, SO_RCVBUFFORCE, &size, socklen_t(MemoryLayout.size(ofValue: size)))
        send(messages.binding)
        var code = EPROTO
        while let datagram = nextDatagram() {
            code = PacketQueueMessages.error(in: Array(datagram)) ?? code
            if PacketQueueMessages.isPacket(datagram) { newest = PacketQueueMessages.packet(in: Array(datagram)) }
            if code != EPROTO { break }
        }
        guard code == 0 else { throw FileError("read", name, code: code) }
    }

    /// Takes note of the packets that have arrived.
    func receive() {
        var last: ArraySlice<UInt8>?
        for _ in 0..<PacketQueueMessages.packetLimit {
            guard let datagram = nextDatagram() else { break }
            if PacketQueueMessages.isPacket(datagram) { last = datagram }
        }
        if let last { newest = PacketQueueMessages.packet(in: Array(last)) }
    }

    var hasPackets: Bool { newest != nil }

    /// Lets those pass that ``receive()`` has seen.
    func release() { if let packet = newest.take() { send(messages.release(upTo: packet)) } }

    private func nextDatagram() -> ArraySlice<UInt8>? {
        let count = recv(socket.descriptor, &buffer, buffer.count, 0)
        return count > 0 ? ArraySlice(Array(buffer[..<count])) : nil
    }

    private func send(_ bytes: [UInt8]) { _ = Glibc.send(socket.descriptor, bytes, bytes.count, 0) }
}

/// The rules that lead the packets of held apps into their ``PacketQueue``.
struct HeldPackets: NetworkObject {
    private static let installed = Mutex<Result<Set<IPv4Address>, SystemProgramError>>(.success([]))
    private let hook = ["PREROUTING", "-j", SiteNetwork.holdingChain]
    /// Rules come before the chain that drops unreleased packets, and go after it. So no packet is dropped in between.
    var removesRules = false

    /// Whether the kernel has queues, and the sets of a fence. It adds no hook.
    static func isPossible() -> Bool {
        let chain = "POISE-TRIAL"
        let rules = ["-A \(chain) -j NFQUEUE", "-F \(chain)\n-X \(chain)"].map {
            "*raw\n:\(chain) - [0:0]\n\($0)\nCOMMIT\n"
        }
        let fence = Fence.rules(for: [IPv4Address(1)], lease: 1)
        return rules.allSatisfy {
            (try? SystemProgram.run("iptables-nft-restore", "-w", "--noflush", input: $0)) != nil
        }
            && (try? SystemProgram.run("nft", "--check", "-f", "-", input: fence)) != nil
    }

    /// Why an app's packets would pass without waiting; nil if they wait.
    static func obstacle(toHolding address: IPv4Address) -> String? {
        switch installed.withLock({ $0 }) {
        case .success(let held): held.contains(address) ? nil : "the rule that holds its packets isn't set up yet"
        case .failure(let error): "this device can't hold packets back, which needs the kernel's NFQUEUE: \(error)"
        }
    }

    /// It comes before the routes. So after a boot no app is reached before its packets are held.
    func apply(_ change: NetworkChange) throws {
        var network = change.wanted
        let both = Set(network.heldAddresses + (change.applied?.heldAddresses ?? [])).sorted()
        if !removesRules { network.heldAddresses = both }
        let wanted = network.heldAddresses
        let present = removesRules ? both : (wanted.isEmpty ? change.applied : change.before)?.heldAddresses
        guard wanted != present else { return }
        do {
            if removesRules { try block(wanted) }
            if wanted.isEmpty { try remove() } else { try install(network) }
            Self.installed.withLock { $0 = .success(Set(wanted)) }
        } catch {
            Self.installed.withLock { $0 = .failure(SystemProgramError("\(error)")) }
            // A device that can't hold packets starts no such app, and still serves the others.
            if change.wanted.holdsLocalApp { throw error }
        }
    }

    private func install(_ network: SiteNetwork) throws {
        try SystemProgram.run("iptables-nft-restore", "-w", "--noflush", input: network.holdingRules)
        if (try? run(["-C"] + hook)) == nil { try run(["-I"] + hook) }
        try loadTables(network.markingRules)
        try block(network.heldAddresses)
    }

    private func block(_ addresses: [IPv4Address]) throws {
        let list = ["ip", "xfrm", "policy", "list", "priority", "\(SiteNetwork.releaseMark)"]
        guard let existing = try? SystemProgram.run(list) else {
            if addresses.isEmpty { return }
            return Logger(label: "network").warning(
                "`nft flush ruleset` would let held packets pass, because the kernel lacks the module xfrm_user")
        }
        for commands in SiteNetwork.blockingCommands(for: addresses, existing: existing) {
            try SystemProgram.run("ip", "-batch", "-", input: commands)
        }
    }

    /// The apps are silent without these rules, which is worth a program on a device that runs one.
    func isIntact(_ applied: SiteNetwork) -> Bool {
        !applied.holdsLocalApp || (try? run(["-S"])).map(applied.hasHoldingRules) == true
    }

    func remove() throws {
        try block([])
        try removeTable("ip \(SiteNetwork.markingTable)")
        guard (try? run(["-S", SiteNetwork.holdingChain])) != nil else { return }
        while (try? run(["-D"] + hook)) != nil {}
        try run(["-F", SiteNetwork.holdingChain])
        try run(["-X", SiteNetwork.holdingChain])
    }

    @discardableResult
    private func run(_ arguments: [String]) throws -> String {
        try SystemProgram.run(["iptables-nft", "-w", "-t", "raw"] + arguments)
    }
}

extension SiteNetworkController {
    /// - Throws: `Problem` if the app at this address could confirm a write that its standby doesn't have.
    func checkHolding(_ address: IPv4Address) async throws {
        await awaitChanges()
        if let reason = HeldPackets.obstacle(toHolding: address) { throw Problem(409, "refused", reason) }
    }

    /// Waits for the rules without which not one packet of an app may leave. After a boot the kernel has none, and a
    /// slow device may need long for them.
    ///
    /// - Throws: a temporary `Problem` if they could not be set up.
    func awaitRestrictions(of app: String) async throws {
        guard let restrictions = wanted?.restrictions(of: app), !restrictions.isEmpty else { return }
        await awaitChanges()
        for restriction in restrictions {
            let obstacle =
                switch restriction {
                case .holding(let address): HeldPackets.obstacle(toHolding: address)
                case .egress, .fence: check.output
                }
            if let obstacle { throw Problem(503, "no-network", obstacle) }
        }
    }
}
