import Contracts
import MigratorCore
import Runtime
import Transport

/// The image of an app that arrives.
extension HandoffTarget {
    /// Finds out which layers of the offered image are here.
    ///
    /// - Throws: `Problem` `refused` if it isn't the image that the operator has chosen.
    func reply(to offer: HandoffOffer, _ app: AppSpecification) async throws -> OfferReply {
        try checkDisk()
        try await containers.images.check(offer.image, of: app)
        let info = try await docker.info()
        if let reason = UserNamespace.refusal(source: offer.userNamespace, target: info.userNamespace) {
            throw Problem(409, "refused", reason)
        }
        let images = try await docker.images()
        if images.contains(where: { offer.image.matches(ImageIdentity($0)) }) { return OfferReply(knownLayers: nil) }
        guard DockerAPI.takesPartialArchives(driver: info.Driver, version: info.ServerVersion) else {
            return OfferReply(knownLayers: 0)
        }
        return OfferReply(
            knownLayers: ImageLayers.shared(offer.image.layers, with: images.map { $0.RootFS.Layers ?? [] }))
    }

    func receiveImage<Body: AsyncSequence & Sendable>(
        _ id: AppIncarnation, _ name: String, _ body: Body
    ) async throws -> PartDigest where Body.Element == [UInt8] {
        if try await docker.image(name) == nil { try containers.images.cleaner.add(name) }
        let digest = TransferDigest()
        let chunks = checked(body)
        return try await uploads.run(id) { [containers] in
            do {
                try await containers.images.load(DigestedChunks(base: chunks, digest: digest), for: name)
            } catch let problem as Problem {
                throw Problem(409, "image-incomplete", "the image could not be loaded: \(problem.detail)")
            }
            // Docker doesn't sync an image's files, and they are many.
            try await Self.syncFileSystems(
                of: LayerDisk.locations(dockerRoot: containers.checkpoints.dockerRoot).map(\.place))
            return digest.finish("image")
        }
    }
}
