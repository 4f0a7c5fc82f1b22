import Contracts
import GossipCore
import Identity
import Runtime
import Synchronization
import Transport

/// Checks the other devices that connect to this one, and those that it connects to.
final class AccessControl: Sendable {
    private let list: Mutex<AccessList>
    private let store: StateFile

    /// - Throws: `FileError`.
    init(own: NodeID, store: StateFile) throws {
        self.store = store
        let access = try store.read { try JSON.decode(SiteAccess.self, from: $0) }
        list = Mutex(AccessList(own: own, access: access ?? SiteAccess()))
    }

    /// Stores what planner has sent, so that gossip can restart without planner.
    func replace(by access: SiteAccess) throws {
        let old = list.withLock { $0.access }
        guard old != access else { return }
        // The spare is for a device that has also lost its chain. That needs nothing of `quiet`, which changes often.
        var rest = old
        rest.quiet = access.quiet
        try store.write(try JSON.encode(access), updatesSpare: rest != access)
        list.withLock { $0.access = access }
    }

    /// The name of the site's chain; nil before planner has sent it.
    var chain: Digest? { list.withLock { $0.access.genesis } }

    /// Nil before planner has sent the chain's name.
    var membership: Membership? { list.withLock { Membership($0.access) } }

    /// Where the other members answered last.
    var addresses: [String] { list.withLock { $0.access.addresses ?? [] } }

    /// Where the other members look for this device.
    var ownAddress: String? { list.withLock { $0.access.ownAddress } }

    var quietSite: QuietSite? { list.withLock { $0.access.quiet } }

    /// The newest format that planner reads, and the site's.
    var formats: (planner: UInt32, site: UInt32) {
        list.withLock { ($0.access.newestFormat ?? SiteFormat.first, $0.access.format ?? SiteFormat.first) }
    }

    func level(of node: NodeID) -> AccessList.Level? {
        list.withLock { $0.level(of: node, at: WallClock.nowMilliseconds()) }
    }

    func filter(_ batch: Batch, from peer: NodeID, _ level: AccessList.Level) -> Batch {
        list.withLock { $0.filter(batch, from: peer, level, at: WallClock.nowMilliseconds()) }
    }

    func accepts(_ message: SignedMessage) -> Bool {
        list.withLock { $0.accepts(message, at: WallClock.nowMilliseconds()) }
    }

    /// Whether the client is a member or a guest. An invited device shows its encoded ``Join`` as its credential.
    func accepts(_ client: DeviceClient) -> Bool {
        let node = NodeID(unchecked: client.key.bytes)
        if !client.credential.isEmpty, let join = try? Join(encoded: client.credential) {
            list.withLock { $0.admit(join, of: node, at: WallClock.nowMilliseconds()) }
        }
        return level(of: node) != nil
    }

    /// The encoded ``Join`` of this device if it is invited.
    var join: [UInt8] { list.withLock { $0.access.join?.bytes ?? [] } }
}
