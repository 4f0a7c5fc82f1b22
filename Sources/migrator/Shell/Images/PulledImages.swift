import Contracts
import MigratorCore
import Runtime
import Synchronization
import Transport

/// The images that the operator has pulled or built on this device, by name. A submission asks for them, so that
/// `pull` and then `up` updates apps.
final class PulledImages: Sendable {
    private let images: ImageProvider
    private let file: Mutex<StateFile>

    init(_ images: ImageProvider, stateDirectory: String) {
        self.images = images
        file = Mutex(StateFile("pulled.json", in: stateDirectory))
    }

    func add(to router: ServiceRouter) {
        router.get("images/pulls") { [self] _, _ in try Response.json(try file.withLock { try Self.read($0) }) }
        router.post("images/pulls") { [self] request, _ in
            guard let name = request.text("name"), (1...512).contains(name.utf8.count) else {
                throw Problem(400, "invalid-query", "name must be an image's name")
            }
            let earlier: [ImageDigests] = try await request.json()
            if request.text("built") != "true" { try await pull(name) }
            return try Response.json(try await record(name, replacing: earlier))
        }
    }

    /// What the name stood for when the operator last pulled or built it.
    func newest(_ name: String) -> ImageDigests? { try? file.withLock { try Self.read($0)[name]?.newest } }

    private static func read(_ file: StateFile) throws -> [String: PulledImage] {
        try file.read { try JSON.decode([String: PulledImage].self, from: $0) } ?? [:]
    }

    private func pull(_ name: String) async throws {
        if try await images.docker.image(name) == nil { try images.cleaner.add(name) }
        try await images.pull(ImageReference(name))
    }

    private func record(_ name: String, replacing earlier: [ImageDigests]) async throws -> ImageDigests {
        guard let newest = try await images.digests(of: name) else {
            throw Problem(404, "no-image", "the image \(name) was removed just now: try again")
        }
        try file.withLock { file in
            var all = try Self.read(file)
            // Apps of another project may wait for their update, too.
            let replaced = (all[name]?.earlier.filter { !earlier.contains($0) } ?? []) + earlier
            all[name] = PulledImage(newest: newest, earlier: replaced.suffix(16))
            try file.write(try JSON.encode(all))
        }
        return newest
    }
}
