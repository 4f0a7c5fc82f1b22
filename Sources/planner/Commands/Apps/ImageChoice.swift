import Contracts
import PlannerAPI
import Runtime
import Transport

/// Adds to apps the digests of their images, so that no device runs another image under the same name.
struct ImageChoice {
    /// How long a search lasts before it is shown.
    private static let noticeDelay = Duration.seconds(2)

    let planner: SiteClient
    let migrator: LocalClient
    /// Whether apps get a newer image if their registry has one. Otherwise an app keeps its image, unless `pull` has got a newer one.
    let isNewest: Bool

    /// - Parameter isComplete: whether to look for images that the site doesn't run yet. This may pull them.
    func identify(_ apps: [AppSpecification], isComplete: Bool) async throws -> [AppSpecification] {
        var found: [String: ImageDigests] = [:]
        var identified = apps
        let pulled: [String: PulledImage] = (try? await migrator.get("/images/pulls")) ?? [:]
        for index in apps.indices where apps[index].imageDigests == nil {
            let image = apps[index].image
            if !isNewest, let old = try await planner.specification(of: apps[index].name), old.image == image,
                let digests = old.imageDigests
            {
                let newer = pulled[image].flatMap { $0.earlier.contains(digests) ? $0.newest : nil }
                identified[index].imageDigests = newer?.isSame(as: digests) == false ? newer : digests
            } else if isComplete {
                let digests = if let known = found[image] { known } else { try await identify(image) }
                found[image] = digests
                identified[index].imageDigests = digests
            }
        }
        return identified
    }

    private func identify(_ image: String) async throws -> ImageDigests {
        let notice = Task {
            try await Task.sleep(for: Self.noticeDelay)
            Console.show("getting the image \(image)")
        }
        defer { notice.cancel() }
        let path = "/images/digests?name=\(ClientRequest.escaped(image))" + (isNewest ? "&newest=true" : "")
        return try await migrator.send("GET", path, timeout: .seconds(1_800)).decode()
    }
}
