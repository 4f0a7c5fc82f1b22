import Contracts
import Logging
import MigratorCore
import Runtime
import Synchronization
import Transport

/// Removes the images that no app has needed for a day: those that Poise has brought to this device, and those of apps
/// that a newer build has taken the name from. Other images stay.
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

    func noteUse(of id: String) throws { try change { $0.noteUse(of: id) } }

    /// The images that may go once no app needs them.
    func ownImages() async throws -> [DockerImageSummary] {
        try await listed().filter { image in images.withLock { $0.owns(image.Id, names: image.names) } }
    }

    private func listed() async throws -> [DockerImageSummary] { try await docker.get("/images/json") }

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
            let unnamed = (try? await listed())?.filter(\.names.isEmpty).map(\.Id) ?? []
            try change { $0.adopt(unnamed: unnamed) }
            for image in try change({ $0.update(needed: needed, passed: Self.interval) }) {
                do { try await remove(image) } catch { log.warning("the image \(image) can't be removed: \(error)") }
            }
        }
    }

    /// - Returns: false if a container has it.
    @discardableResult
    func remove(_ image: String) async throws -> Bool {
        let path = "/images/\(ClientRequest.escaped(image))"
        // 409: a container that was set aside, or one of the owner's, uses it.
        if try await docker.call("DELETE", path, accepting: [404, 409]).status == 409 { return false }
        log.info("removed the image \(image), which no app runs")
        try change { $0.remove(image) }
        return true
    }
}
