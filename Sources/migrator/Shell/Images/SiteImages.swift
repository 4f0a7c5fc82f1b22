import Contracts
import Logging
import MigratorCore
import Runtime
import Transport

/// The images of the site's apps as a whole: keeps and removes them, and answers other migrators and the operator.
struct SiteImages: Sendable {
    /// Milliseconds for which a request for an image waits for the block with its app.
    private static let blockWait: Int64 = 30_000

    let images: ImageProvider
    let pulled: PulledImages
    let loop: MachineLoop<MigratorMachine>
    private let log = Logger(label: "images")

    /// A compressed archive of an app's image.
    func save(image name: String, digest: Digest?) async throws -> any AsyncSequence<[UInt8], any Error> & Sendable {
        guard let image = try await waitUntilNeeded(name, digest) else {
            throw Problem(404, "unknown-image", "no app of this cluster has such an image")
        }
        do {
            guard let id = try await images.id(of: image) else {
                throw Problem(404, "unknown-image", "this device has no image \(name)")
            }
            // By its ID, so that the archive has no names.
            return CompressedChunks(base: try await images.docker.save(id))
        } catch let problem as Problem {
            // The image may have been pruned, or damaged by a power cut.
            guard let archive = images.archives.read(image) else { throw problem }
            return archive
        }
    }

    /// The device that asks may have got the block with a new app before this one, which has built the image.
    ///
    /// - Returns: nil if no app has that image.
    private func waitUntilNeeded(_ name: String, _ digest: Digest?) async throws -> NeededImage? {
        func find() async -> NeededImage? {
            await neededImages().first { $0.name == name && $0.digests?.content == digest }
        }
        if let image = await find() { return image }
        // For `poise run`, which needs no app.
        if let own = pulled.newest(name), own.content == digest { return NeededImage(name: name, digests: own) }
        guard (try? await images.docker.image(name)) != nil else { return nil }
        log.info("another device asks for the image \(name), and waits until a block here has its app")
        let end = MonotonicClock.nowMilliseconds() + Self.blockWait
        while MonotonicClock.nowMilliseconds() < end {
            try await waitForNextCheck(in: .milliseconds(RetryTime.first))
            if let image = await find() { return image }
        }
        return nil
    }

    /// Those of the newest placement, and of the apps that are in none, because they wait or have ended.
    private func neededImages() async -> [NeededImage] {
        let apps = await loop.read { $0.placement?.apps ?? [] }.map(\.specification)
        return apps.flatMap(\.neededImages) + images.archives.site.withLock { $0.images }
    }

    func tasks(_ planner: PlannerClient) -> [ServiceTask] {
        [
            ServiceTask("keeping images") {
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
    var check: HealthCheck? {
        let alone = images.archives.site.withLock { $0.alone }
        guard !alone.isEmpty else { return nil }
        return HealthCheck(
            .warn,
            "no other device can keep the image \(alone.joined(separator: ", ")), so its apps may not start elsewhere if this "
                + "device fails: make room on the disk of another device. The log of migrator there says more")
    }

    /// Finds out which image a name stands for: from this device, the image's registry, or another device.
    ///
    /// - Parameter isNewest: whether the registry must be asked, although a device has an image of that name.
    /// - Throws: `Problem` `no-image` if nobody knows it; `registry-failed` if nobody knows whether there is a newer one.
    func identify(_ name: String, isNewest: Bool) async throws -> ImageDigests {
        let known = try await images.digests(of: name)
        if let known, !isNewest { return known }
        var refusal: Problem?
        do {
            if known == nil { try images.cleaner.add(name) }
            try await images.pull(ImageReference(name))
            if let pulled = try await images.digests(of: name) { return pulled }
        } catch let problem as Problem { refusal = problem }
        let reason = refusal?.detail ?? ""
        let anywhere = known == nil ? try await askPeers(name) : known
        guard let found = anywhere else {
            throw Problem(404, "no-image", "no device has the image \(name), and its registry says: \(reason)")
        }
        guard isNewest else { return found }
        let failure = RegistryFailure(
            isUnknownThere: refusal?.status == 404,
            hasContainerdStore: try await images.docker.info().Driver == "overlayfs",
            used: await neededImages().filter { $0.name == name }.compactMap(\.digests))
        guard failure.accepts(found, isBrought: images.cleaner.has(name)) else {
            throw Problem(
                502, "registry-failed",
                "it is unknown whether there is a newer image \(name), because its registry can't be asked: \(reason)"
            )
        }
        return found
    }

    /// - Throws: `Problem` `no-image` if no device has it.
    func identifyOnDevices(_ name: String) async throws -> ImageDigests {
        if let known = try await images.digests(of: name) { return known }
        if let found = try await askPeers(name) { return found }
        throw Problem(404, "no-image", "no device has the image \(name): `poise load` brings it, or let it be pulled")
    }

    private func askPeers(_ name: String) async throws -> ImageDigests? {
        guard let placement = await loop.read({ $0.placement }) else { return nil }
        for peer in placement.nodes where peer.id != placement.here && peer.migratorAddress != nil {
            let request = ClientRequest("GET", try peer.migrator, "/images/digests?name=\(ClientRequest.escaped(name))")
            if let found = try? await images.client.send(request).successful().decode(ImageDigests.self) {
                return found
            }
        }
        return nil
    }
}
