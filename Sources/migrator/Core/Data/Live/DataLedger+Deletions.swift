public import Contracts
import Identity

/// Decides what a ``DataDeletion`` means on this device. Each is carried out once, and before the device takes new
/// data of that name. So it need not tell the age of what it finds.
extension DataLedger {
    public var dueDeletions: [DataDeletion] { openDeletions ?? [] }

    /// A new ledger skips the deletions so far: the device may have lost the earlier ledger, and have newer data.
    public mutating func note(_ deletions: [DataDeletion]) {
        let new = deletions.filter { $0.number > lastDeletion ?? .max }
        lastDeletion = max(lastDeletion ?? 0, deletions.map(\.number).max() ?? 0)
        if !new.isEmpty { openDeletions = dueDeletions + new }
    }

    /// Whether a deletion means this volume or folder, by its name on the device.
    public func covers(_ name: DataName, _ deletion: DataDeletion) -> Bool {
        guard deletion.name.kind == .image else { return deletion.name.contains(name) }
        let app = deletion.name.name
        guard name != .singleFiles(of: app) else { return !deletion.sparesSingleFiles }
        let prefix = "\(ImageVolume.prefix)\(app)-"
        let isNamedAfterApp = name.name.hasPrefix(prefix) && !name.name.dropFirst(prefix.count).contains("-")
        return name.kind == .volume && (isNamedAfterApp || imageVolumes(of: app).values.contains(name.name))
    }

    /// Whether it is an earlier state of the deleted data.
    public func covers(_ entry: SetAsideData, _ deletion: DataDeletion) -> Bool {
        covers(entry.name, deletion) && entry.piece?.user.incarnation ?? 0 < deletion.number
    }

    /// - Parameter removed: the volumes of it that the device no longer has.
    public mutating func complete(_ deletion: DataDeletion, removed: [DataName]) {
        openDeletions?.removeAll { $0 == deletion }
        pieces.removeAll { removed.contains($0.name) }
        let app = deletion.name.name
        guard deletion.name.kind == .image, var last = containers[app], last.incarnation < deletion.number else {
            return
        }
        last.mounts.removeAll { $0.isOfImage && covers($0.data, deletion) }
        containers[app] = last.mounts.contains(where: \.isOfImage) ? last : nil
        if !deletion.sparesSingleFiles { self[filesHolderOf: app] = nil }
    }
}

extension DataDeletion {
    /// Whether the app would get the deleted data on a device that still has it.
    public func concerns(_ app: AppSpecification) -> Bool {
        name.kind == .image ? name.name == app.name : name.kind == .volume && app.data.contains(name)
    }

    /// Whether a move or a failover may be putting new data of this name in place on the device.
    public func isBeingReplaced(in placement: Placement) -> Bool {
        placement.apps.contains { placed in
            let startsFromStandby = placed.node == placement.here && placed.copyNodes.contains(placement.here)
            return concerns(placed.specification) && (placed.move?.to == placement.here || startsFromStandby)
        }
    }
}
