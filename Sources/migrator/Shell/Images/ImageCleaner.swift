import Contracts
import Logging
import MigratorCore
import Runtime
import Synchronization
import Transport

/// Removes images that Poise has brought to this device and that no app has needed for a day. Other images stay.
final class ImageCleaner: Sendable {
    private static let interval: Int64 = 600_000

    private let docker: DockerClient
    private let file: StateFile
    private let images: Mutex<LoadedImages>
    private let log = Logger(label: "images")

    init(docker: DockerClient, stateDirectory: String) throws {
        self.docker = docker
        file = StateFile("images.json", in: stateDirectory)
        let stored = try file.read { try JSON.decode(LoadedImages.self, from: $0) }
        images = Mutex(stored ?? LoadedImages())
    }

    /// Call it before the image is loaded.
    func add(_ image: String) throws { try change { $0.add(image) } }

    /// Whether Poise has brought the image.
    func has(_ image: String) -> Bool { images.withLock { $0.has(image) } }

    private func change<T: Sendable>(_ body: (inout LoadedImages) -> T) throws -> T {
        try images.withLock { images in
            let before = images
            let result = body(&images)
            if images != before { try file.write(try JSON.encode(images)) }
            return result
        }
    }

    /// - Parameter needed: returns the images of the site's apps; nil if they aren't known.
    func run(needed: () async -> Set<String>?) async throws {
        while true {
            try await Task.sleep(for: .milliseconds(Self.interval))
            guard let needed = await needed() else { continue }
            for image in try change({ $0.update(needed: needed, passed: Self.interval) }) {
                do { try await remove(image) } catch { log.warning("the image \(image) can't be removed: \(error)") }
            }
        }
    }

    private func remove(_ image: String) async throws {
        let path = "/images/\(ClientRequest.escaped(image))"
        // 409: a container that was set aside, or one of the owner's, uses it.
        if try await docker.call("DELETE", path, accepting: [404, 409]).status == 409 { return }
        log.info("removed the image \(image), which no app has needed for a day")
        try change { $0.remove(image) }
    }
}
