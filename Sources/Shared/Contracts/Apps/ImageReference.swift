/// A name of an image, such as `registry.example:5000/team/app:2.1`.
public struct ImageReference: Hashable, Sendable {
    public var repository: String
    /// Nil only if the name has a digest.
    public var tag: String?
    /// Such as `sha256:…`.
    public var digest: String?

    public init(_ name: String) {
        let parts = name.split(separator: "@", maxSplits: 1)
        digest = parts.count == 2 ? String(parts[1]) : nil
        let named = parts.first ?? ""
        // A colon before the last slash belongs to the registry's port.
        let last = named.split(separator: "/", omittingEmptySubsequences: false).last ?? ""
        tag = last.split(separator: ":").dropFirst().first.map(String.init)
        repository = String(tag.map { named.dropLast($0.utf8.count + 1) } ?? named)
        if tag == nil, digest == nil { tag = "latest" }
    }

    public static let defaultRegistry = "docker.io"

    /// The host and port of its registry.
    public var registry: String {
        let parts = repository.split(separator: "/")
        let hasHost = parts.count > 1 && (parts[0].contains { ".:".contains($0) } || parts[0] == "localhost")
        return hasHost ? String(parts[0]) : Self.defaultRegistry
    }

    /// What `docker pull` gets.
    public var pullName: String { digest.map { "\(repository)@\($0)" } ?? "\(repository):\(tag ?? "latest")" }

    /// The same repository's image with this digest.
    public func with(digest: String) -> ImageReference {
        var reference = self
        reference.digest = digest
        return reference
    }
}
