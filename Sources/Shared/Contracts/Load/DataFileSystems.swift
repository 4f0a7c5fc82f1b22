/// The types of the file systems that hold a device's data. `poise.protect: always` needs one whose changes the kernel
/// reports. Only a device that has another one tells them, in a label such as `volumes=ext4,/mnt/usb=exfat`.
public struct DataFileSystems: Hashable, Sendable {
    public static let label = "poise.file-systems"
    /// Stands for the folder with Docker's volumes.
    public static let volumes = "volumes"
    private static let watchable = ["ext4", "xfs", "btrfs"]

    /// By ``volumes``, or by a path at or below a folder of POISE_DATA.
    private var types: [String: String] = [:]

    public init(_ types: [String: String]) { self.types = types }

    public init(of facts: Facts) {
        for entry in facts.labels[Self.label]?.utf8.split(separator: UInt8(ascii: ",")) ?? [] {
            guard let sign = entry.lastIndex(of: UInt8(ascii: "=")) else { continue }
            let place = String(decoding: entry[..<sign], as: UTF8.self)
            types[place] = String(decoding: entry[sign...].dropFirst(), as: UTF8.self)
        }
    }

    /// Nil if all are watchable. Entries that don't fit into a label are left out.
    public var labelValue: String? {
        guard types.values.contains(where: { !Self.watchable.contains($0) }) else { return nil }
        let valid = types.filter { $0.key == Self.volumes || Facts.isValid(path: $0.key) }
        return valid.map { "\($0.key)=\($0.value)" }.sorted().reversed().reduce(nil) { text, entry in
            let longer = text.map { "\($0),\(entry)" } ?? entry
            return longer.utf8.count <= Facts.labelValueLimit ? longer : text
        }
    }

    /// The type of the file system with this data; nil if it is watchable, or unknown.
    public func unwatchableType(of name: DataName) -> String? {
        let isWithVolumes = name.kind == .volume || ProjectTree.contains(name.name)
        let holders = types.filter { place, _ in
            isWithVolumes ? place == Self.volumes : place == name.name || DataName.isBelow(name.name, place)
        }
        let type = holders.max { $0.key.utf8.count < $1.key.utf8.count }?.value
        return type.flatMap { Self.watchable.contains($0) ? nil : $0 }
    }
}
