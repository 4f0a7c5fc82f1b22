import Contracts
import Identity

/// What makes two images the same on devices with different image stores. Docker's image ID is not the same there: it
/// is the digest of the image's configuration with overlay2, and of its manifest with the containerd image store.
public struct ImageIdentity: Codable, Hashable, Sendable {
    /// Digests of the uncompressed layers, lowest first.
    public var layers: [String]
    public var entrypoint: [String]
    public var command: [String]
    public var environment: [String]
    public var user: String
    public var workingDirectory: String
    /// The command of its health check.
    public var healthCheck: [String]
    /// The paths of its lines `VOLUME`, sorted. Nil in the record of a standby that Poise 0.2 has stored.
    public var volumes: [String]?

    public init(
        layers: [String], entrypoint: [String], command: [String], environment: [String], user: String,
        workingDirectory: String, healthCheck: [String] = [], volumes: [String]? = nil
    ) {
        self.layers = layers
        self.entrypoint = entrypoint
        self.command = command
        self.environment = environment
        self.user = user
        self.workingDirectory = workingDirectory
        self.healthCheck = healthCheck
        self.volumes = volumes
    }

    /// Whether it is the same image. The volumes count if both know them.
    public func matches(_ other: Self) -> Bool {
        texts == other.texts && (volumes == other.volumes || volumes == nil || other.volumes == nil)
    }

    private var texts: [[String]] {
        [layers, entrypoint, command, environment, [user, workingDirectory], healthCheck]
    }

    /// See ``ImageDigests``. It is without the volumes, as the digests in existing chains are.
    public var digest: Digest {
        var writer = ByteWriter()
        for list in texts { writer.texts(list) }
        return Digest(of: writer.bytes, domain: "poise/image/1")
    }

    /// See ``ImageDigests/volumes``.
    public var volumesDigest: Digest? {
        guard let volumes, !volumes.isEmpty else { return nil }
        var writer = ByteWriter()
        writer.texts(volumes)
        return Digest(of: writer.bytes, domain: "poise/image-volumes/1")
    }

    /// Whether it is the image that the operator has chosen, for the same processor architecture.
    public func matches(_ digests: ImageDigests) -> Bool {
        digest == digests.content && (digests.volumes == nil || digests.volumes == volumesDigest)
    }
}
