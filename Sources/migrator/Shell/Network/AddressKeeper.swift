import Contracts
import Dispatch
import Glibc
import Logging
import MigratorCore
import Runtime
import Synchronization

/// Takes part in the ``AddressElection``, on a queue of its own.
final class AddressKeeper: Sendable {
    /// Marks the site's address among those of an interface.
    private static let mark = ["proto", "\(SiteNetwork.routeProtocol)"]

    /// Only used under the lock.
    private struct Part: @unchecked Sendable {
        var election: AddressElection
        let link: LocalInterface
        let socket: AddressSocket
        let reader: any DispatchSourceRead
        let timer: any DispatchSourceTimer
    }

    private let part = Mutex<Part?>(nil)
    private let isEnding = Atomic(false)
    private let isWanted = Atomic(true)
    private let isReported = Atomic(true)
    private let queue = DispatchQueue(label: "poise.address")
    private let log = Logger(label: "network")

    var isHolder: Bool { part.withLock { $0?.election.isHolder == true } }
    /// Another host that has the address.
    var conflict: HardwareAddress? { part.withLock { $0?.election.conflict(at: MonotonicClock.nowMilliseconds()) } }

    /// Call it when the device's rules for the address are set up.
    ///
    /// - Parameter link: nil if the device has lost its own address.
    func update(_ network: SiteNetwork, _ link: LocalInterface?) throws {
        // An array, because a closure that returns `Part?` is miscompiled for ARM: see compose/release/tail_calls.py.
        let outdated = part.withLock { part -> [Part] in
            guard let old = part, old.link != link || old.election.setup.address != network.address else { return [] }
            part = nil
            return [old]
        }
        for old in outdated {
            old.reader.cancel()
            old.timer.cancel()
            try Self.removeAddress()
        }
        try part.withLock { part in
            guard let address = network.address, let link, link.name != SiteNetwork.bridge else { return }
            if part == nil { part = try begin(address, link) }
            part?.election.setup.members = network.nodes
            isWanted.store(network.wantsAddress, ordering: .relaxed)
            part?.election.setup.isWilling = isWilling
        }
    }

    /// A device that gossip no longer reports learns of no failover, and would send clients to the apps' old places.
    func setReported(_ value: Bool) {
        isReported.store(value, ordering: .relaxed)
        part.withLock { $0?.election.setup.isWilling = isWilling }
    }

    private var isWilling: Bool {
        isWanted.load(ordering: .relaxed) && isReported.load(ordering: .relaxed) && !isEnding.load(ordering: .relaxed)
    }

    /// Before migrator ends: gives the address to another device, if one wants it.
    func handOver() async {
        isEnding.store(true, ordering: .relaxed)
        part.withLock { $0?.election.setup.isWilling = false }
        for _ in 0..<75 {
            if part.withLock({ $0?.election.isDispensable(at: MonotonicClock.nowMilliseconds()) != false }) { return }
            try? await Task.sleep(for: .milliseconds(20))
        }
    }

    /// Not by `ip address flush proto`: that also takes all addresses without a mark.
    static func removeAddress() throws {
        for line in try SystemProgram.run("ip", "-4", "-oneline", "address", "show", "scope", "host").split(
            separator: "\n")
        {
            let words = line.split(separator: " ").map(String.init)
            guard words.count > 3, words[3].hasSuffix("/32"),
                words.contains("0x" + String(SiteNetwork.routeProtocol, radix: 16))
            else { continue }
            try SystemProgram.run("ip", "address", "delete", words[3], "dev", words[1])
        }
    }

    private func begin(_ address: IPv4Address, _ link: LocalInterface) throws -> Part {
        let socket = try AddressSocket(link)
        let setup = AddressElection.Setup(
            address: address, device: link.address, hardware: socket.hardware, members: [],
            isWireless: access("/sys/class/net/\(link.name)/wireless", F_OK) == 0)
        if setup.isWireless { try socket.makePromiscuous() }
        let isHolder = LocalInterface.all.contains(LocalInterface(name: link.name, address: address, prefix: 32))
        let reader = DispatchSource.makeReadSource(fileDescriptor: socket.file, queue: queue)
        let timer = DispatchSource.makeTimerSource(queue: queue)
        // The file must stay open as long as it is watched.
        reader.setCancelHandler { withExtendedLifetime(socket) {} }
        for source in [reader, timer] as [any DispatchSourceProtocol] {
            source.setEventHandler { [self] in part.withLock { if $0 != nil { step(&$0!) } } }
            source.resume()
        }
        timer.schedule(deadline: .now())
        let election = AddressElection(setup, isHolder: isHolder, at: MonotonicClock.nowMilliseconds())
        return Part(election: election, link: link, socket: socket, reader: reader, timer: timer)
    }

    private func step(_ part: inout Part) {
        let (now, wasHolder) = (MonotonicClock.nowMilliseconds(), part.election.isHolder)
        // Answers first: this process may have had no processor for a while.
        var effects = part.socket.receive().flatMap { part.election.receive($0, at: now) }
        effects += part.election.tick(at: now)
        var wakeTime = part.election.wakeTime
        if effects.contains(.take) || part.election.isHolder && !effects.isEmpty, !hasCable(part.link) {
            // Otherwise it would come back with the address.
            part.election = AddressElection(part.election.setup, at: now)
            (effects, wakeTime) = (wasHolder ? [.release] : [], now + 1_000)
        }
        for effect in effects {
            do { try perform(effect, part) } catch { log.warning("the virtual IP can't be changed: \(error)") }
        }
        if part.election.isHolder != wasHolder {
            log.info(
                "this device \(wasHolder ? "has given up" : "has") the virtual IP \(part.election.setup.address)")
        }
        part.timer.schedule(deadline: .now() + .milliseconds(Int(max(0, wakeTime - MonotonicClock.nowMilliseconds()))))
    }

    private func hasCable(_ link: LocalInterface) -> Bool {
        (try? DurableFile(path: "/sys/class/net/\(link.name)/carrier").read(limit: 8_192))?.first != UInt8(ascii: "0")
    }

    private func perform(_ effect: AddressElection.Effect, _ part: Part) throws {
        switch effect {
        case .send(let packet, let receiver): part.socket.send(packet, to: receiver)
        case .take:
            let seconds = "\(AddressElection.lifetime / 1_000)"
            // With this scope the kernel never chooses it for a connection of the device's own.
            try SystemProgram.run(
                [
                    "ip", "address", "replace", "\(part.election.setup.address)/32", "dev", part.link.name, "scope",
                    "host",
                    "valid_lft", seconds, "preferred_lft", seconds,
                ] + Self.mark)
        case .release: try Self.removeAddress()
        }
    }
}

extension SiteNetwork {
    /// Whether the site can have this address, as far as this device can see.
    ///
    /// - Throws: `Problem` 409.
    ///
    /// - Parameter inAnyNetwork: whether it may be in another network than the cluster's. This device need not have that.
    func check(newAddress new: IPv4Address, inAnyNetwork: Bool = false) async throws {
        let other = inAnyNetwork ? LocalInterface.all.first { $0.network?.contains(new) == true } : nil
        guard new != address, !inAnyNetwork || other != nil else { return }
        func refusal(_ text: String) -> Problem { Problem(409, "bad-address", text) }
        guard let link = other ?? LocalInterface.find(here, in: range), let network = link.network else {
            throw refusal("this device is in no local network: connect it, and try again")
        }
        let advice = "choose a free one in \(network) that your router gives to no host"
        guard network.hasHost(new) else {
            throw refusal("\(new) is no address for a host in the network of the devices: \(advice)")
        }
        guard !nodes.contains(new), !LocalInterface.all.contains(where: { $0.address == new }) else {
            throw refusal("a device of the cluster has \(new): \(advice)")
        }
        if let owner = try await AddressSocket(link).owner(of: new) {
            throw refusal("the host with the hardware address \(owner) has \(new): \(advice)")
        }
    }
}
