import Contracts
import Glibc
import MigratorStorage
import Runtime
import Synchronization
import Transport

/// The writable layers that were found, by container. A container keeps its layer.
final class WritableLayers: Sendable {
    private let folders = Mutex<[String: String]>([:])

    subscript(container: String) -> String? {
        get { folders.withLock { $0[container] } }
        set { folders.withLock { $0[container] = newValue } }
    }
}

extension DockerClient {
    /// Where migrator finds the container's writable layer.
    func writableLayer(of container: DockerContainer) async throws -> String {
        LayerDisk.place(of: try await pathOfWritableLayer(of: container))
    }

    /// The device's folder with the container's writable layer.
    ///
    /// With the containerd image store Docker doesn't tell it. The kernel does, as long as the container's file system is mounted.
    /// That is so while the container runs, and while Docker reads its files.
    func pathOfWritableLayer(of container: DockerContainer) async throws -> String {
        if let folder = container.GraphDriver?.Data?["UpperDir"] { return folder }
        if let folder = try layers[container.Id] ?? Self.mountedLayer(container.Id) {
            layers[container.Id] = folder
            return folder
        }
        let folder = try await whileMounted(container.Id) { try Self.mountedLayer(container.Id) }
        guard let folder else {
            throw Problem(
                409, "refused",
                "the container's writable layer is not visible to migrator: its storage driver is not overlay2, or Docker's "
                    + "data folder is not mounted with rslave")
        }
        layers[container.Id] = folder
        return folder
    }

    /// Waits until a new container's writable layer can be replaced.
    ///
    /// Docker unmounts it some time after an export has ended. Until then it would start the container on that mount,
    /// which goes on showing the folder that was replaced.
    func waitUntilUnmounted(_ container: String) async throws {
        let end = ContinuousClock.now + .seconds(60)
        while try Self.mountedLayer(container) != nil {
            guard .now < end else { throw Problem(503, "busy", "Docker still has the container's files mounted") }
            try await Task.sleep(for: .milliseconds(10))
        }
    }

    /// Makes a new container outlast a power cut. Docker doesn't sync the small files that describe its layers.
    func writeToDisk(_ container: DockerContainer, in dockerRoot: String) async throws {
        let own = Folder.ofContainer(container.Id, in: dockerRoot)
        let layer = DataFolders.parent(try await writableLayer(of: container))
        let mount = "\(own)/../../image/overlay2/layerdb/mounts/\(container.Id)"
        try await runBlocking {
            for path in [own, layer, layer + "-init", mount] where access(path, F_OK) == 0 {
                try PacedWriter.flush(tree: path)
            }
        }
    }

    /// The folders with the layers of an image, the lowest first. Docker tells them only for a container.
    ///
    /// - Parameter count: how many layers the image has.
    func layerFolders(of image: String, count: Int) async throws -> [String] {
        struct Request: Encodable, Sendable {
            var Image: String
            var Cmd = ["none"]
            var Labels = [ContainerNames.serviceLabel: "trial"]
        }
        let id = try await create(Request(Image: image))
        var lower = try? await container(id)?.GraphDriver?.Data?["LowerDir"]
        if lower == nil { lower = try? await whileMounted(id) { try Self.mountOption("lowerdir", of: id) } }
        try await remove(id)
        let folders = (lower ?? "").split(separator: ":").map(String.init)
        // The first one is Docker's own.
        guard folders.count == count + 1, folders.allSatisfy({ $0.hasPrefix("/") }) else {
            throw Problem(409, "refused", "the image's layers are not visible to migrator")
        }
        return folders.dropFirst().reversed().map(LayerDisk.place)
    }

    private func whileMounted<T>(_ container: String, _ body: () throws -> T) async throws -> T {
        // Not `/archive`, for which Docker mounts the volumes, too. Docker 28.5 and 29.5 fail at some of them.
        let path = try await api.path("/containers/\(container)/export")
        let request = ClientRequest("GET", .unix(socket), path, timeout: .seconds(30))
        let archive = try await client.stream(request).successful().body.makeAsyncIterator()
        _ = try await archive.next()
        // Docker unmounts the files when nobody reads the archive any more.
        return try withExtendedLifetime(archive, body)
    }

    private static func mountedLayer(_ container: String) throws -> String? {
        try mountOption("upperdir", of: container)
    }

    private static func mountOption(_ name: String, of container: String) throws -> String? {
        let mounts = String(decoding: try DurableFile(path: "/proc/self/mountinfo").read() ?? [], as: UTF8.self)
        let mount = mounts.split(separator: "\n").first { $0.contains(container) && $0.contains("upperdir=") }
        let option = mount?.split(whereSeparator: { " ,".contains($0) }).first { $0.hasPrefix(name + "=") }
        return option.map { String($0.dropFirst(name.count + 1)) }
    }
}
