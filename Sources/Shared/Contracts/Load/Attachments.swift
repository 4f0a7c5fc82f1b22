/// What is plugged into a device now: hardware, and local networks. Since format 5.
public struct Attachments: ByteCodable, Codable, Hashable {
    /// Monitor lists all links in these folders, also those that the device doesn't allow.
    public static let listedFolders = ["/dev/input/by-id", "/dev/serial/by-id", "/dev/snd/by-id", "/dev/v4l/by-id"]
    public static let hardwareLimit = 128
    public static let networkLimit = 32
    /// Of the name of a network interface.
    public static let nameLimit = 15

    /// The paths below `/dev` that exist, each with the device node that it leads to.
    public var hardware: [String: String]
    /// In which it has an address on an interface with a cable, in ascending order.
    public var networks: [IPv4Network]
    /// The interfaces with a cable that have no IPv4 address, such as that of a VLAN, in ascending order.
    public var bareInterfaces: [String]

    public init(hardware: [String: String] = [:], networks: [IPv4Network] = [], bareInterfaces: [String] = []) {
        self.hardware = hardware
        self.networks = networks
        self.bareInterfaces = bareInterfaces
    }

    public func encode(to writer: inout ByteWriter) {
        writer.pairs(hardware)
        writer.list(networks)
        writer.texts(bareInterfaces)
    }

    public init(from reader: inout ByteReader) throws {
        hardware = try reader.pairs("the device's hardware", limit: Self.hardwareLimit, each: DeviceMapping.pathLimit)
        for path in Array(hardware.keys) + hardware.values where !DeviceMapping.isValid(source: path) {
            throw ByteCodingError.invalid(what: "a path of hardware", value: path.debugDescription)
        }
        networks = try reader.list("the device's networks", limit: Self.networkLimit)
        bareInterfaces = try reader.texts("the device's interfaces", limit: Self.networkLimit, each: Self.nameLimit)
    }

    /// Whether a path names one piece of hardware, wherever that is plugged in. `/dev/ttyUSB0` doesn't.
    public static func isStable(_ path: String) -> Bool { path.contains("/by-id/") || path.contains("/by-uuid/") }

    /// Whether an app can have this address here.
    public func reaches(_ address: LocalAddress) -> Bool {
        networks.contains { $0.contains(address.address) } || address.parent.map(bareInterfaces.contains) == true
    }
}

extension Facts {
    /// Whether the device has no such path. Of one that monitor doesn't look for, that is unknown, and so false.
    public func lacks(hardware path: String) -> Bool {
        guard let attachments, attachments.hardware[path] == nil else { return false }
        return paths.contains(path) || Attachments.listedFolders.contains { DataName.isBelow(path, $0) }
    }
}
