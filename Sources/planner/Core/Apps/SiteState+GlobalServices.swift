public import Contracts
import Identity

/// Services with one app on each device: see ``GlobalService``.
extension SiteState {
    /// The names of the members whose newest report shows that they may run the app, in ascending order.
    public func devices(for app: AppSpecification) -> [String] {
        let needs = Self.needs(ofNew: app)
        return members.filter { nodes[$0.id].map { $0.report != nil && !$0.isWitness } == true }
            .filter { refusal(of: needs, on: $0.id) == nil }.map(\.name).sorted()
    }

    private static func needs(ofNew app: AppSpecification) -> [PlacementNeed] {
        PlacementNeed.all(of: app) + PlacementNeed.hardware(of: app).map { .hardware($0) }
    }

    /// Gives a device its app of each global service that it may run. It is called only when something about the device has changed,
    /// because otherwise apps would come back while the operator removes them one by one.
    mutating func addGlobalApps(on node: NodeID) {
        guard supports(.globalServices), let device = member(node)?.name, let record = nodes[node], !record.losesApps,
            !record.isWitness
        else { return }
        let known = apps.values.filter { $0.specification.options.global != nil }.sorted { $0.name < $1.name }
        for other in known {
            guard let app = other.specification.instance(on: device), apps[app.name] == nil,
                refusal(of: Self.needs(ofNew: app), on: node) == nil,
                (try? AppSpecification(encoded: app.encoded)) != nil
            else { continue }
            let submission = [SubmittedApp(specification: app)]
            if (try? check(submission)) != nil { submit(submission, at: time) }
        }
    }

    /// The apps of global services end with their device. The last one of a service stays, so that other devices can get theirs.
    mutating func removeGlobalApps(on node: NodeID) {
        guard supports(.globalServices), let device = member(node)?.name else { return }
        let all = apps.values.map(\.specification).filter { $0.options.global != nil }
        for app in all where app.options.global?.device == device {
            guard all.contains(where: { $0.familyName == app.familyName && $0.name != app.name }) else { continue }
            queue.removeAll { $0 == app.name }
            apps[app.name] = nil
            // No other device waits for them. The files stay on the device.
            let own = app.data + [DataName(kind: .image, name: app.name)]
            for record in data.ascending where record.node == node && own.contains(record.name) { data.remove(record) }
        }
    }
}

extension SiteState {
    /// The images of all apps, also of those that wait or have ended, and of the versions that an update may go back to.
    public var neededImages: [NeededImage] {
        var images: [NeededImage] = []
        for app in apps.ascending + removedApps.ascending {
            let previous = care.versions.filter { $0.app == app.name }
            let earlier = ([app.earlier] + previous.map(\.version)).compactMap { $0?.specification.value }
            let versions = [app.specification] + earlier + previous.flatMap(\.states).map(\.specification)
            let own =
                versions.map { NeededImage(name: $0.image, digests: $0.imageDigests) }
                + versions.compactMap(\.filesImage).map { NeededImage(name: $0) }
            for image in own {
                let place = images.firstIndex { $0.name == image.name && $0.digests == image.digests } ?? images.count
                if place == images.count { images.append(image) }
                guard let node = app.node, !images[place].nodes.contains(node) else { continue }
                images[place].nodes = (images[place].nodes + [node]).sorted()
            }
        }
        return images
    }
}
