import Contracts
import Identity
import Logging
import MigratorCore
import Transport

/// The images with those files of apps that are too large for the chain (``AppSpecification/filesImage``).
extension ImageProvider {
    /// Gets the image with the app's large files, if it has one.
    func provideFiles(of app: AppSpecification, peers: [PlacedNode]) async throws {
        guard let files = app.filesImage else { return }
        _ = try await provide(AppSpecification(name: app.name, image: files), peers: peers)
    }

    /// Makes such an image. Afterwards the files survive a power cut and a prune.
    ///
    /// - Parameters:
    ///   - tag: its name without the repository.
    ///   - archive: has a file for each archive of such files.
    /// - Throws: `Problem` `image-incomplete` if the files must be sent again.
    func importFiles<Body: AsyncSequence & Sendable>(_ tag: String, _ archive: Body) async throws
    where Body.Element == [UInt8] {
        guard tag.utf8.count == 32, tag.utf8.allSatisfy({ (0x30...0x39).contains($0) || (0x61...0x66).contains($0) })
        else {
            throw Problem(400, "bad-request", "the image's name is not that of files")
        }
        let image = NeededImage(name: "\(AppSpecification.filesRepository):\(tag)")
        try cleaner.add(image.name)
        // It loses its name to the new one, and would keep their layer for ever.
        if let earlier = try await id(of: image) { try cleaner.add(earlier) }
        try await docker.importImage(image.name, from: archive)
        writeToDisk()
        guard let id = try await id(of: image), archives.read(image) == nil else { return }
        let saved: ResponseChunks
        do { saved = try await docker.save(id) } catch let problem as Problem {
            // Docker has kept the layer of an earlier import, which a power cut has interrupted.
            try await discardFiles(image.name)
            throw Problem(409, "image-incomplete", "Docker can't read the app's files back: \(problem.detail)")
        }
        try await archives.write(image, from: CompressedChunks(base: saved))
    }

    /// Removes a damaged image of files, with all that keeps its layer: Docker loads no layer that it believes to have.
    /// No app runs in such an image, so its containers are only those from which migrator has read.
    func discardFiles(_ name: String) async throws {
        guard let layers = try await docker.image(name)?.RootFS.Layers else { return }
        Logger(label: "images").warning("the image \(name) is damaged, and is replaced")
        for image in try await docker.images() where image.RootFS.Layers == layers {
            for reader in try await docker.containers(ofImage: image.Id) { try await docker.remove(reader.Id) }
            try await docker.untag(image.Id)
        }
    }
}

extension NeededImage {
    var isOfFiles: Bool { name.hasPrefix(AppSpecification.filesRepository + ":") }
}
