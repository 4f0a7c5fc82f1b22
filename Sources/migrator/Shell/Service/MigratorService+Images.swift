import Contracts
import MigratorCore
import Runtime
import Transport

/// Questions about images, of other migrators and of the operator.
extension MigratorService {
    /// A compressed archive of an app's image.
    func save(image name: String, digest: Digest?) async throws -> CompressedChunks<ResponseChunks> {
        let apps = await loop.read { $0.placement?.apps ?? [] }.map(\.specification)
        let known = apps.first { $0.image == name && $0.imageDigests?.content == digest }
        let files = apps.first { $0.filesImage == name }.map { AppSpecification(name: $0.name, image: name) }
        guard let app = known ?? files else {
            throw Problem(404, "unknown-image", "no app of this site has such an image")
        }
        guard let found = try await containers.images.find(app), let image = try await docker.image(found) else {
            throw Problem(404, "unknown-image", "this device has no image \(name)")
        }
        // By its ID, so that the archive has no names.
        return CompressedChunks(base: try await docker.save(image.Id))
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
