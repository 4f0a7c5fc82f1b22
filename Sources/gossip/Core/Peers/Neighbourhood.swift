import Contracts

/// The neighbours of this device in a quiet site, and which of them are silent.
///
/// In a small site all devices are neighbours. In a large one the members stand on two rings in different orders, and each has the next
/// device on both sides of both rings: four in all. One ring keeps the site connected, and two make the ways short. Behind a silent neighbour
/// the next device takes its place. A device that has chosen this one is a neighbour too, as they may not agree on who is silent.
struct Neighbourhood: Sendable {
    /// Silent devices in a row that are watched in one direction. A device that is cut off would call all members otherwise.
    private static let depth = 3
    /// Devices that have chosen this one, and are served.
    private static let callerLimit = 16
    /// Milliseconds between two calls of the same device at most.
    private static let longestCallPause: Int64 = 600_000

    /// Times are monotonic milliseconds.
    private struct Watch: Sendable {
        var heardAt: Int64?
        /// Since when it owes a sign of life.
        var askedAt: Int64?
        var pingedAt: Int64?
        var calledAt: Int64?
        var callPause: Int64 = 0
    }

    private let own: NodeID
    private(set) var site: QuietSite
    private var places: [NodeID: Int] = [:]
    /// By their addresses.
    private var owners: [String: NodeID] = [:]
    /// The other members as places in ``QuietSite/devices``, each in the order in which they follow this device. Empty in a small site.
    private var rings: [[Int32]] = []
    private var watches: [NodeID: Watch] = [:]
    /// Those that this device has chosen. It watches them.
    private(set) var chosen: Set<NodeID> = []
    /// Those that have chosen this device, and when they last said so.
    private var callers: [NodeID: Int64] = [:]
    /// The other voters, if this device is one.
    private(set) var fellowVoters: Set<NodeID> = []

    init(own: NodeID, _ site: QuietSite) {
        (self.own, self.site) = (own, site)
        arrange()
    }

    mutating func update(_ new: QuietSite) {
        let hasChanged = new.devices != site.devices
        site = new
        if hasChanged { arrange() }
    }

    private mutating func arrange() {
        let devices = site.devices
        places = Dictionary(devices.enumerated().map { ($1.id, $0) }) { first, _ in first }
        let others = devices.filter { $0.id != own }
        owners = Dictionary(others.compactMap { device in device.address.map { ($0, device.id) } }) { first, _ in first
        }
        fellowVoters = isVoter ? Set(others.filter(\.isVoter).map(\.id)) : []
        guard devices.count > QuietSite.meshLimit else { return rings = [] }
        // Keys are random, so their bytes from the front and from the back give two unrelated orders.
        let positions: [(NodeID) -> UInt64] = [
            { Self.number($0.bytes.prefix(8)) }, { Self.number($0.bytes.suffix(8)) },
        ]
        rings = positions.map { position in
            let start = position(own)
            return devices.indices.filter { devices[$0].id != own }
                .map { (distance: position(devices[$0].id) &- start, place: Int32($0)) }.sorted { $0 < $1 }.map(\.place)
        }
    }

    private static func number(_ bytes: ArraySlice<UInt8>) -> UInt64 { bytes.reduce(0) { $0 << 8 | UInt64($1) } }

    subscript(node: NodeID) -> QuietSite.Device? { places[node].map { site.devices[$0] } }

    var isVoter: Bool { self[own]?.isVoter ?? false }

    func isNeighbour(_ node: NodeID) -> Bool { chosen.contains(node) || callers[node] != nil }

    /// Whether this device needs a connection to a node.
    func needs(_ node: NodeID) -> Bool { isNeighbour(node) || fellowVoters.contains(node) }

    /// The same for an address. One that is no member's may be a new device, or a member's new address.
    ///
    /// - Parameter node: the one that has answered there last. It may have left, and the address may be another one's now.
    func needs(address: String, lastOf node: NodeID? = nil) -> Bool {
        owners[address].map(needs) ?? (node.flatMap { places[$0] } == nil)
    }

    /// In ascending order.
    var needed: [NodeID] { chosen.union(callers.keys).union(fellowVoters).sorted() }

    // MARK: Signs of life

    private var noticeTime: Int64 { QuietSite.noticeTime(absentAfter: site.absentAfter) }
    /// Milliseconds for which a neighbour that was heard needs no ping.
    private var pingInterval: Int64 { site.absentAfter / 5 }

    /// - Returns: whether this ends a short silence for which it was called.
    mutating func heard(_ node: NodeID, at now: Int64) -> Bool {
        guard let watch = watches[node] else { return false }
        watches[node] = Watch(heardAt: now, pingedAt: watch.pingedAt)
        guard let heardAt = watch.heardAt, let device = self[node], !device.isAbsent, device.call != .delay
        else { return false }
        return (watch.calledAt != nil || device.call != nil)
            && (noticeTime..<2 * site.absentAfter).contains(now - heardAt)
    }

    func heardAt(_ node: NodeID) -> Int64? { watches[node]?.heardAt }

    /// A node has chosen this one as its neighbour.
    mutating func addCaller(_ node: NodeID, at now: Int64) {
        guard node != own, callers[node] != nil || callers.count < Self.callerLimit else { return }
        if !chosen.contains(node) { callers[node] = now }
    }

    /// Whether to ping a chosen node now. One that is heard gets a ping now and then, so that it knows that it is chosen.
    mutating func takePing(_ node: NodeID, at now: Int64) -> Bool {
        guard var watch = watches[node] else { return false }
        let isQuiet = watch.heardAt.map { now - $0 >= pingInterval * 3 / 4 } ?? true
        // Only an answer renews a lease.
        let renewsLease = site.lease != nil && self[node]?.isVoter == true
        let pause = isQuiet || renewsLease ? pingInterval * 3 / 4 : 4 * pingInterval
        guard watch.pingedAt.map({ now - $0 >= pause }) ?? true else { return false }
        (watch.pingedAt, watch.askedAt) = (now, watch.askedAt ?? now)
        watches[node] = watch
        return true
    }

    /// Whether a neighbour may turn out to be silent before the next second is over.
    func isAboutToNotice(at now: Int64) -> Bool {
        chosen.contains { node in
            guard let watch = watches[node], watch.calledAt == nil, let askedAt = watch.askedAt else { return false }
            return now > askedAt && now - askedAt < noticeTime
        }
    }

    /// - Parameter patience: milliseconds that it may take longer, because its replies are slow.
    private func isSilent(_ watch: Watch, patience: Int64, at now: Int64) -> Bool {
        // This device may have had no time to ask.
        guard let askedAt = watch.askedAt, now - askedAt >= noticeTime / 2 + patience else { return false }
        return now - (watch.heardAt ?? askedAt) >= noticeTime + patience
    }

    // MARK: Choice

    /// Chooses the neighbours anew.
    ///
    /// - Returns: the chosen ones that are silent, in ascending order.
    mutating func choose(at now: Int64, patience: (NodeID) -> Int64) -> [NodeID] {
        var visited: [NodeID: Watch] = [:]
        var silent: Set<NodeID> = []
        chosen = []
        let small = site.devices.indices.filter { rings.isEmpty && site.devices[$0].id != own }
        let paths =
            small.map { AnySequence([Int32($0)]) } + rings.flatMap { [AnySequence($0), AnySequence($0.reversed())] }
        for path in paths {
            var skipped = 0
            for (step, place) in path.enumerated() {
                let device = site.devices[Int(place)]
                // The first one stays chosen while it is absent, so that two parts of a site find each other again.
                if device.isAbsent, step > 0 { continue }
                let watch = watches[device.id] ?? Watch(askedAt: now)
                visited[device.id] = watch
                let isGone = isSilent(watch, patience: patience(device.id), at: now)
                if !isGone || skipped < Self.depth { chosen.insert(device.id) }
                guard isGone || device.isAbsent && watch.heardAt == nil else { break }
                if isGone, skipped < Self.depth { silent.insert(device.id) }
                if !device.isAbsent { skipped += 1 }
            }
        }
        watches = visited
        callers = callers.filter { now - $0.value < 2 * site.absentAfter }
        return silent.sorted()
    }

    /// Whether to call a device now. The pause doubles with each call: the others may hear it well, or the site may stand still.
    mutating func takeCall(_ node: NodeID, _ cause: Call.Cause, at now: Int64) -> Bool {
        guard let device = self[node], !device.isAbsent, device.call.map({ $0 < cause }) ?? true,
            var watch = watches[node], watch.calledAt.map({ now - $0 >= watch.callPause }) ?? true
        else { return false }
        (watch.calledAt, watch.callPause) = (now, min(Self.longestCallPause, max(noticeTime, 2 * watch.callPause)))
        watches[node] = watch
        return true
    }
}
