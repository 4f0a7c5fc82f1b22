import Contracts
import MigratorCore
import Runtime
import Transport

/// Questions about images, of other migrators and of the operator.
extension MigratorService {
    /// A compressed archive of an app's image.
    func save(image name: String, digest: Digest?) async throws -> any AsyncSequence<[UInt8], any Error> & Sendable {
        let images = containers.images
        guard let image = await neededImages().first(where: { $0.name == name && $0.digests?.content == digest }) else {
            throw Problem(404, "unknown-image", "no app of this site has such an image")
        }
        // By its ID, so that the archive has no names.
        if let id = try await images.id(of: image) { return CompressedChunks(base: try await docker.save(id)) }
        guard let archive = images.archives.read(image) else {
            throw Problem(404, "unknown-image", "this device has no image \(name)")
        }
        return archive
    }

    /// Those of the newest placement, and of the apps that are in none, because they wait or have ended.
    private func neededImages() async -> [NeededImage] {
        let apps = await loop.read { $0.placement?.apps ?? [] }.map(\.specification)
        return apps.map { NeededImage(name: $0.image, digests: $0.imageDigests) }
            + apps.compactMap(\.filesImage).map { NeededImage(name: $0) }
            + containers.images.archives.site.withLock { $0.images }
    }

    func imageTasks(_ planner: PlannerClient) -> [ServiceTask] {
        let images = containers.images
        return [
            ServiceTask("keeping images") { [self] in
                var reserve = ImageReserve(images)
                try await reserve.run(planner) {
                    await loop.read { ($0.placement, !$0.journal.outgoing.isEmpty || !$0.journal.incoming.isEmpty) }
                }
            },
            ServiceTask("removing images") {
                try await images.cleaner.run {
                    guard let all = try? await planner.images() else { return nil }
                    var needed = Set(all.map(\.name))
                    for image in all { if let id = try? await images.id(of: image) { needed.insert(id) } }
                    return needed
                }
            },
        ]
    }

    /// Nil while each image of this device's apps can be kept elsewhere.
    var imageCheck: HealthCheck? {
        let alone = containers.images.archives.site.withLock { $0.alone }
        guard !alone.isEmpty else { return nil }
        return HealthCheck(
            .warn,
            "no other device can keep the image \(alone.joined(separator: ", ")), so its apps may not start elsewhere if this "
                + "device fails: make room on the disk of another device. The log of migrator there says more")
    }

    /// Finds out for the operator which image a name stands for.
    ///
    /// - Parameter isNewest: whether to ask the image's registry, although this device has an image of that name.
    func identify(image name: String, isNewest: Bool) async throws -> ImageDigests {
        let peers = await loop.read { $0.placement }.map { placement in
            placement.nodes.filter { $0.id != placement.here }
        }
        return try await containers.images.identify(name, isNewest: isNewest, peers: peers ?? [])
    }
}
