public import Contracts

/// What is plugged into the device at one moment.
public struct AttachmentReading: Hashable, Sendable {
    public struct Node: Hashable, Sendable {
        /// The device node, after all links.
        public var path: String
        /// The kernel makes a new node each time that the hardware appears.
        public var inode: UInt64

        public init(path: String, inode: UInt64) { (self.path, self.inode) = (path, inode) }
    }

    /// By the path that apps would name.
    public var hardware: [String: Node]
    public var networks: Set<IPv4Network>
    public var bareInterfaces: Set<String>

    public init(hardware: [String: Node], networks: Set<IPv4Network> = [], bareInterfaces: Set<String> = []) {
        self.hardware = hardware
        self.networks = networks
        self.bareInterfaces = bareInterfaces
    }
}

/// Reports hardware only once it has stayed, so that a loose contact makes no app move or restart again and again.
struct AttachmentWatch: Sendable {
    /// Milliseconds.
    static let settlingTime: Int64 = 1_500

    private var seen: [String: (node: AttachmentReading.Node, since: Int64)] = [:]
    /// Nil before the first reading.
    private(set) var attachments: Attachments?

    /// - Parameter allowed: these paths come first if there are more than a report has room for.
    mutating func add(_ reading: AttachmentReading, allowed: [String], at now: Int64) {
        // A restart of monitor must not look as if everything had been pulled.
        let since = attachments == nil ? now - Self.settlingTime : now
        let valid = reading.hardware.filter { [$0.key, $0.value.path].allSatisfy(DeviceMapping.isValid(source:)) }
        seen = valid.reduce(into: [:]) { all, entry in
            all[entry.key] = seen[entry.key].flatMap { $0.node == entry.value ? $0 : nil } ?? (entry.value, since)
        }
        let settled = seen.filter { now - $0.value.since >= Self.settlingTime }.sorted { $0.key < $1.key }
        let kept = settled.filter { allowed.contains($0.key) } + settled.filter { !allowed.contains($0.key) }
        let networks = reading.networks.sorted { ($0.base.number, $0.prefix) < ($1.base.number, $1.prefix) }
        let interfaces = reading.bareInterfaces.filter(LocalAddress.isValid(parent:)).sorted()
        attachments = Attachments(
            hardware: kept.prefix(Attachments.hardwareLimit).reduce(into: [:]) { $0[$1.key] = $1.value.node.path },
            networks: Array(networks.prefix(Attachments.networkLimit)),
            bareInterfaces: Array(interfaces.prefix(Attachments.networkLimit)))
    }
}
