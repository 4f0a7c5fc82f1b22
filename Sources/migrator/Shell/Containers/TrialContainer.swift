import Contracts
import Runtime
import Transport

/// Small containers that show what works on this device.
extension DockerClient {
    static let ownContainer = "poise-migrator"

    /// Mounts folders of other computers, such as a NAS, as for an app. Nothing else shows whether they can be used.
    ///
    /// - Throws: `Problem` with the first folder that can't be mounted, and why.
    func tryFolders(_ volumes: [VolumeMount]) async throws {
        let folders = volumes.filter { $0.kind == .remote }
        guard !folders.isEmpty, let image = try await container(Self.ownContainer)?.Image else { return }
        // Without a name: such volumes are removed with their container.
        let mounts = folders.enumerated().map { index, folder in
            var mount = ContainerCreateRequest.Mount(remote: folder)
            (mount.Source, mount.Target) = (nil, "/mnt/\(index)")
            return mount
        }
        try await remove(try await startTrial(image, ["hold"], mounts))
    }

    /// Starts a container that has only its own loopback network.
    ///
    /// - Returns: its ID.
    func startTrial(_ image: String, _ command: [String], _ mounts: [ContainerCreateRequest.Mount] = []) async throws
        -> String
    {
        struct Host: Encodable, Sendable {
            var Runtime = ContainerRuntime.name
            var NetworkMode = "none"
            /// Without a gateway there is no other network.
            var Annotations = ["org.poise.address": "127.0.0.1"]
            var Mounts: [ContainerCreateRequest.Mount]
        }
        struct Container: Encodable, Sendable {
            var Image: String
            var Cmd: [String]
            /// With the label of its image, monitor would take it for migrator.
            var Labels = [ContainerNames.serviceLabel: "trial"]
            var HostConfig: Host
        }
        try await removeLeftovers(of: "trial")
        let request = Container(Image: image, Cmd: command, HostConfig: Host(Mounts: mounts))
        let id = try await create(request)
        do { try await start(id) } catch {
            try await remove(id)
            throw error
        }
        return id
    }

    /// Removes the short-lived containers of one kind that are older than an hour. A power cut leaves one behind, and
    /// so does a Docker that answers too late. A newer one may be in use.
    func removeLeftovers(of kind: String) async throws {
        let hourAgo = WallClock.nowMilliseconds() / 1_000 - 3_600
        let label = "\(ContainerNames.serviceLabel)=\(kind)"
        for old in try await containers(labels: [label]) where old.Created ?? .max < hourAgo {
            try? await remove(old.Id)
        }
    }
}
