import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

/// Adds to apps the digests of their images, so that no device runs another image under the same name.
struct ImageChoice {
    /// How long a search lasts before it is shown.
    private static let noticeDelay = Duration.seconds(2)

    let planner: SiteClient
    let migrator: LocalClient
    /// Whether apps get a newer image if their registry has one. Otherwise an app keeps its image, unless `pull` has
    /// got a newer one.
    let isNewest: Bool
    /// The images of the services that have `build`.
    var builtImages: Set<String> = []
    /// Whether `poise up --build` has just built them, so that apps get them as they are on this device.
    var wereJustBuilt = false
    /// Whether only images count that a device has.
    var neverPulls = false

    /// - Parameter isComplete: whether to look for images that the site doesn't run yet. This may pull them.
    func identify(_ apps: [AppSpecification], isComplete: Bool) async throws -> [AppSpecification] {
        var found: [String: ImageDigests] = [:]
        var identified = apps
        let pulled: [String: PulledImage] = (try? await migrator.get("/images/pulls")) ?? [:]
        for index in apps.indices where apps[index].imageDigests == nil {
            let image = apps[index].image
            let old = try await planner.specification(of: apps[index].name)
            let present = old?.image == image ? old?.imageDigests : nil
            if !isNewest, !isJustBuilt(image), let digests = present {
                let newer = pulled[image].flatMap { $0.earlier.contains(where: digests.isSame) ? $0.newest : nil }
                let next = builtImages.contains(image) ? await newBuild(for: apps[index], after: digests, newer) : newer
                identified[index].imageDigests = next?.isSame(as: digests) == false ? next : digests
            } else if isComplete {
                let digests = if let known = found[image] { known } else { try await identify(image) }
                found[image] = digests
                identified[index].imageDigests = digests
                // An app of an earlier release is not restarted only to note the volumes of the same image.
                if let present, present.registry != nil, present.registry == digests.registry {
                    identified[index].imageDigests?.volumes = present.volumes
                }
            }
        }
        return identified
    }

    /// In a cluster with devices of several architectures, notes those that each image exists for.
    func withArchitectures(_ apps: [AppSpecification]) async throws -> [AppSpecification] {
        guard let head = try? await planner.head(), let machines = head.architectures, machines.count > 1,
            SiteFormat.supports(.platforms, in: head.format ?? SiteFormat.first)
        else { return apps }
        let runnable = machines.flatMap(ImageDigests.architectures(runBy:))
        var result = apps
        for (index, app) in apps.enumerated() {
            guard let digests = app.imageDigests, digests.architectures == nil else { continue }
            let exact = neverPulls ? nil : digests.registry.map { ImageReference(app.image).with(digest: $0).pullName }
            let path = "/images/architectures?name=\(ClientRequest.escaped(exact ?? app.image))"
            let found: [String] = try await migrator.send("GET", path, timeout: .seconds(60)).decode()
            // An image for no device may run by emulation.
            if found.contains(where: runnable.contains) {
                result[index].imageDigests?.architectures = Array(found.prefix(32))
            }
        }
        return result
    }

    private func isJustBuilt(_ image: String) -> Bool { wereJustBuilt && builtImages.contains(image) }

    /// This device's image, if `poise build` has made it for the app. Any other may be older than the app's, which
    /// another device has built.
    private func newBuild(for app: AppSpecification, after present: ImageDigests, _ noted: ImageDigests?) async
        -> ImageDigests?
    {
        guard let own = try? await identify(app.image), !own.isSame(as: present) else { return nil }
        if noted?.isSame(as: own) == true { return own }
        Console.show("note: \(app.name) keeps its image. `poise up --build` gives it this device's \(app.image)")
        return nil
    }

    /// Refuses a wait that can never end, as Docker Compose does: for the health of an app that has no check, also not
    /// in its image.
    func checkAwaitedHealth(of apps: [AppSpecification]) async throws {
        struct Identity: Decodable { var healthCheck: [String] }
        for app in apps {
            let waiting = apps.first {
                $0.dependencies.contains { $0.app == app.name && $0.condition == .healthy && $0.isOptional != true }
            }
            guard let waiting else { continue }
            var test = app.healthCheck?.test ?? []
            if test.isEmpty {
                let body = try JSON.encode(app)
                let found = try? await migrator.send("POST", "/images/identities", body: body, timeout: .seconds(1_800))
                // This device may not get the image, though another one can run it.
                guard let identity: Identity = try found?.decode() else { continue }
                test = identity.healthCheck
            }
            guard test.count < 2 else { continue }
            throw InputError(
                "`\(waiting.service)` waits until `\(app.service)` is healthy, but that has no health check",
                "give it a `healthcheck`, or use `condition: service_started`")
        }
    }

    private func identify(_ image: String) async throws -> ImageDigests {
        let notice = Task {
            try await Task.sleep(for: Self.noticeDelay)
            Console.show("getting the image \(image)")
        }
        defer { notice.cancel() }
        let asksRegistry = isNewest && !isJustBuilt(image)
        let source = neverPulls ? "&offline=true" : asksRegistry ? "&newest=true" : ""
        let path = "/images/digests?name=\(ClientRequest.escaped(image))" + source
        return try await migrator.send("GET", path, timeout: .seconds(1_800)).decode()
    }
}
