import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime

/// Shows the transfers of the cluster while a command waits for them.
struct TransferWatch {
    fileprivate static let pollInterval = Duration.milliseconds(300)

    private let planner: SiteClient
    private var progress: RemoteProgress
    /// By ID: whether the transfer was open when it was last seen.
    private var seen: [UInt64: Bool] = [:]

    /// Those that have ended by now are no news.
    init(_ planner: SiteClient, _ common: CommonOptions) async throws {
        self.planner = planner
        progress = try RemoteProgress(.move, common)
        for record in try await planner.care().transfers ?? [] where !record.isOpen { seen[record.order.id] = false }
    }

    /// - Returns: the records of the chosen transfers.
    mutating func show(where isChosen: (DataTransfer) -> Bool) async throws -> [TransferRecord] {
        let records = (try await planner.care().transfers ?? []).filter { isChosen($0.order) }
        let nodes = records.isEmpty ? [] : try await planner.nodes()
        func name(_ id: NodeID) -> String { nodes.first { $0.id == id }?.name ?? id.short }
        for record in records where seen.updateValue(record.isOpen, forKey: record.order.id) != record.isOpen {
            let order = record.order
            if record.isOpen, record.standby != nil {
                Console.show("failing \(order.data.listed) over from \(name(order.source)) to \(name(order.target))")
            } else if record.isOpen {
                let goal = order.newName.map { "to \($0)" } ?? "from \(name(order.source)) to \(name(order.target))"
                Console.show("copying \(order.data.listed) \(goal). That goes on if this command ends")
            } else if record.failure == nil {
                Console.show("\(name(order.target)) has \(order.arriving.listed) now")
            }
        }
        let open = records.filter(\.isOpen).map(\.order)
        await progress.show(open.map(\.title), on: open.map { name($0.source) })
        return records
    }

    /// - Returns: whether data is still on its way from a node that is drained or leaves.
    mutating func show(from node: NodeStatus) async throws -> Bool {
        let isOpen = try await show { $0.source == node.id }.contains(where: \.isOpen)
        return isOpen || node.remainingData?.contains { $0.state == .moving } == true
    }
}

extension AppStatus {
    /// Call it before the app's data, or all apps of its device, are moved.
    func warnIfContainerStays() {
        guard isStopped == true, let node else { return }
        Console.show(
            "note: \(name) is stopped, so its container stays on \(node). On another device it starts with its "
                + "volumes and mounted files, and without the files that it has written elsewhere")
    }
}

extension RemainingData {
    /// For a list.
    var line: String { "  \(data.listed)\(apps.isEmpty ? "" : " of \(apps.joined(separator: ", "))"): \(reason)" }
}

extension DataClient {
    /// Has the cluster move data that no placed app uses, and waits for that.
    ///
    /// - Parameter newName: for one volume that stays on its device.
    func move(_ names: [DataName], to target: SiteData.Device, _ site: SiteData, as newName: DataName? = nil)
        async throws
    {
        let moving = DataName.outermost(names).filter { site.home(of: $0) != target.name || newName != nil }
        guard !moving.isEmpty else { return }
        let open = try await transfers().filter(\.isOpen).map(\.order)
        let users = newName == nil ? moving.flatMap(site.users).map(\.name) : []
        for app in try await planner.apps() where users.contains(app.name) { app.warnIfContainerStays() }
        var ids: [UInt64] = []
        for (source, names) in try Dictionary(grouping: moving, by: { try site.source(of: $0, for: target).id }) {
            // An earlier run of the command has ordered it.
            if let same = open.first(where: { $0.data == names && $0.target == target.id && $0.newName == newName }) {
                ids.append(same.id)
                continue
            }
            let unrecorded = names.filter { name in !site.records.contains { $0.name == name && !$0.isLost } }
            if !unrecorded.isEmpty { try await order(.claim(unrecorded, on: source)) }
            let id = UInt64.random(in: 1..<DataTransfer.idLimit)
            let transfer = DataTransfer(id: id, data: names, source: source, target: target.id, newName: newName)
            try await order(.transfer(transfer))
            ids.append(id)
        }
        guard try await watchTransfers(where: { ids.contains($0.id) }) == ids.count else {
            throw InputError("the cluster has not moved \(moving.listed)", "see `poise events`")
        }
    }

    /// Waits for the data that the cluster is bringing to the devices of these apps.
    func watchTransfers(for apps: [AppSpecification]) async throws {
        let names = apps.flatMap { $0.data + [DataName(kind: .image, name: $0.name)] }
        let open = (try? await transfers())?.filter { $0.isOpen && $0.order.overlaps(names) } ?? []
        if !open.isEmpty { try await watchTransfers(where: open.map(\.order).contains) }
    }

    private func transfers() async throws -> [TransferRecord] {
        guard let records = try await planner.care().transfers else {
            throw InputError(
                "the cluster moves data without its app only when all devices have this version of Poise",
                "update them with `poise upgrade`. A running app takes its data along with `poise move`")
        }
        return records
    }

    /// - Returns: how many have arrived.
    /// - Throws: if one has failed.
    @discardableResult
    private func watchTransfers(where isChosen: (DataTransfer) -> Bool) async throws -> Int {
        var watch = try await TransferWatch(planner, common)
        defer { Console.clearStatus() }
        while true {
            // Planner may be starting again.
            if let records = try? await watch.show(where: isChosen), !records.contains(where: \.isOpen) {
                for record in records {
                    guard let failure = record.failure else { continue }
                    throw Problem(409, "transfer-failed", "\(record.order.data.listed) was not moved: \(failure)")
                }
                return records.count
            }
            try await Task.sleep(for: TransferWatch.pollInterval)
        }
    }
}

extension SiteData {
    /// The device from which data can be moved.
    fileprivate func source(of name: DataName, for target: Device) throws -> Device {
        if let app = users(of: name).first(where: \.isPlaced) {
            throw InputError("\(app.name) runs with \(name)", "`poise move \(app.name) \(target.name)` moves both")
        }
        let holders = devices.filter { record(name) == nil && $0.hasFiles(name) }
        guard let source = device(home(of: name)) ?? (holders.count == 1 ? holders[0] : nil) else {
            throw InputError("it is not known which device has the newest state of \(name)", "see `poise volumes`")
        }
        for device in [source, target] where !device.carries(name) {
            throw InputError(
                "\(name) is not below POISE_DATA on \(device.name), so it can't move",
                "add a folder above it to POISE_DATA there")
        }
        return source
    }
}
