import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime

/// Chooses the device for new data, which the apps then start on.
struct DeviceChoice {
    let planner: SiteClient
    /// Those that are about to start.
    var apps: [AppSpecification] = []
    /// The device of `--on`.
    var preferred: String?
    /// Where devices have data of the apps that has no record.
    var surveyed: SiteData?

    func device(for root: FolderSync.Root, with files: FolderState) async throws -> SiteData.Device {
        let (site, statuses): (SiteData, [AppStatus]) = (try await SiteData(planner), try await planner.apps())
        var group = apps.filter { app in root.mounts.contains { $0.app == app.familyName } }
        while let next = apps.first(where: { app in
            !group.contains(app)
                && group.contains {
                    $0.sharesNetwork(with: app) || $0.data.contains { app.data.contains(where: $0.overlaps) }
                }
        }) {
            group.append(next)
        }
        var fit = site.devices.filter { !$0.isAbsent }
        for app in group {
            let names = try await planner.nodes(for: app)
            if fit.contains(where: { names.contains($0.name) }) { fit.removeAll { !names.contains($0.name) } }
        }
        let copies = site.records.filter { ReaderCopies.original(of: $0.name) == ReaderCopies.original(of: root.name) }
        let isShared = ReaderCopies.isCopy(root.name) || copies.contains { ReaderCopies.isCopy($0.name) }
        let data = group.flatMap { $0.data + [DataName(kind: .image, name: $0.name)] }
        let found = data.compactMap { try? surveyed?.holder(of: $0, for: group, preferred: preferred)?.name }
        let placed = statuses.filter { status in group.contains { $0.name == status.name } }.compactMap(\.node)
        let nearby = isShared ? [] : [preferred, files.isSmall ? nil : site.here].compactMap(\.self)
        let wishes = data.compactMap(site.home) + found + placed + nearby
        let others = isShared ? devices(for: files.bytes, among: fit, besides: copies) : fit
        func load(_ device: SiteData.Device) -> Int {
            let waiting = site.records.filter { $0.node == device.name && $0.apps.isEmpty && $0.formerApps.isEmpty }
            return (device.isDrained ? .max / 2 : 0) + statuses.count { $0.node == device.name } + waiting.count
        }
        guard
            let device = wishes.lazy.compactMap({ name in fit.first { $0.name == name } }).first
                ?? others.min(by: { load($0) < load($1) })
        else { throw InputError("no device can take \(root.shown([.root]))", "see `poise doctor`") }
        return device
    }

    /// Those with room, and of these the ones with the fewest copies of the same folder.
    private func devices(for bytes: Int64, among fit: [SiteData.Device], besides copies: [DataStatus])
        -> [SiteData.Device]
    {
        let roomy = fit.filter { ReaderCopies.room(on: surveyed?.device($0.name), for: bytes) > 0 }
        let counted = (roomy.isEmpty ? fit : roomy).map { device in (device, copies.count { $0.node == device.name }) }
        return counted.filter { $0.1 == counted.map(\.1).min() }.map(\.0)
    }
}
