public import Contracts
import OCICore

/// The rule that keeps the packets of some apps on this device while it has no lease.
///
/// The lease is the only element of a set of nft, and has a timeout. So it runs out even if all of Poise hangs.
public struct Fence: Hashable, Sendable {
    public static let table = "poise_fence"
    private static let set = "lease"

    /// See ``Placement/fenceSession``.
    public var session: UInt64
    /// Of those apps wherever they run, in ascending order. An instance that the cluster has replaced has the same one.
    public var addresses: [IPv4Address]

    init?(_ placement: Placement) {
        guard let session = placement.fenceSession else { return nil }
        self.session = session
        addresses = placement.apps.filter { $0.isFenced == true }.map(\.address).sorted()
    }

    /// For `nft -f -`. It leaves a lease as it is, and removes no hook: see ``TableScript``.
    ///
    /// - Parameter lease: the milliseconds that are left of it.
    public static func rules(for addresses: [IPv4Address], lease: Int64) -> String {
        let table = "inet \(table)"
        let leaving = "iifname \"po*\" oifname != \"po*\" ip saddr { \(addresses.listed) }"
        return """
            add table \(table)
            add set \(table) \(set) { type nf_proto; flags timeout; }
            add chain \(table) fence { type filter hook forward priority filter - 10; }
            flush chain \(table) fence
            \(lease > 0 ? "add element \(table) \(set) { ipv4 timeout \(lease)ms }" : "")
            \(addresses.isEmpty ? "" : "add rule \(table) fence \(leaving) meta nfproto != @\(set) drop")

            """
    }

    /// One transaction of netlink that lets the lease last for so many milliseconds. It comes each second, and a run
    /// of nft would cost more than all else that an idle device does. The numbers are in linux/netfilter/nf_tables.h.
    public static func renewal(for milliseconds: Int64) -> [UInt8] {
        let (subsystem, batchBegin, batchEnd): (UInt16, UInt16, UInt16) = (10, 16, 17)
        let (newElement, deleteElement) = (subsystem << 8 | 12, subsystem << 8 | 14)
        let (inet, ipv4): (UInt8, UInt8) = (1, 2)
        func message(_ type: UInt16, _ flags: NetlinkMessage.Flags, timeout: Int64?) -> [UInt8] {
            let expiry = timeout.map { attribute(4, UInt64($0).networkBytes) } ?? []
            let elements = nested(3, nested(1, nested(1, attribute(1, [ipv4])), expiry))
            return NetlinkMessage(type, flags, [inet, 0, 0, 0], attribute(1, table), attribute(2, set), elements).bytes
        }
        let header = [0, 0] + subsystem.networkBytes
        // Before Linux 6.12 an element keeps its first timeout, and only one that exists can be deleted.
        let add = message(newElement, .create, timeout: max(1, milliseconds))
        return NetlinkMessage(batchBegin, [], header).bytes + add + message(deleteElement, [], timeout: nil) + add
            + NetlinkMessage(batchEnd, [], header).bytes
    }
}

/// The lease that a ``Fence`` enforces. Heartbeats prolong it. Once it has lapsed, the cluster may have replaced the
/// apps, and only a block can tell that it hasn't. All times are monotonic milliseconds.
public struct FenceLease: Sendable {
    /// The chain relies on a new fence only when a block has this device's report of it. So it begins with a lease.
    private static let firstTime: Int64 = 4_000
    /// Between two requests for a block.
    private static let requestInterval: Int64 = 3_000

    public private(set) var end: Int64 = 0
    /// See ``HoldingStatus/able(session:request:)``.
    public private(set) var request: UInt64 = 0
    /// Nil before the first placement.
    private var isFencing: Bool?
    /// The end that the last heartbeat has offered.
    private var offered: Int64 = 0

    public init() {}

    public func hasLapsed(at now: Int64) -> Bool { isFencing == true && end <= now }

    public mutating func follow(_ fence: Fence?, at now: Int64) {
        if isFencing == false, fence != nil { end = max(end, now + Self.firstTime) }
        isFencing = fence != nil
    }

    /// - Returns: whether the lease has a new end.
    public mutating func receive(_ heartbeat: Heartbeat, at now: Int64) -> Bool {
        offered = heartbeat.leaseUntil
        guard isFencing == true, offered > now else { return false }
        if end > now {
            end = offered
        } else if request == 0 || now - Int64(request) >= Self.requestInterval {
            request = UInt64(now)
        }
        return end > now
    }

    /// - Parameter proven: see ``MigratorMachine/provenLease(at:)``.
    /// - Returns: whether the lease has a new end.
    public mutating func receive(proven: Int64?) -> Bool {
        guard isFencing == true, let proven, proven > end else { return false }
        end = max(proven, offered)
        return true
    }

    /// Keeps the apps heard while migrator is replaced.
    ///
    /// - Returns: whether the lease has a new end.
    public mutating func outlastRestart(at now: Int64) -> Bool {
        guard isFencing == true, end > now else { return false }
        end = max(end, now + LeaseTerms.restartTime)
        return true
    }
}
