extension DockerAPI {
    /// Whether an archive may leave out the layers that Docker has. With the containerd image store it may have them in
    /// another compression, and only from version 28 on does ``lacksFiles(ofImage:)`` notice that.
    public static func takesPartialArchives(driver: String, version: String) -> Bool {
        driver != "overlayfs" || Int(version.prefix { $0 != "." }) ?? 0 >= 28
    }

    /// Whether Docker has an image without all its files. The containerd image store loads, runs and saves such an
    /// image without an error, but its archive has no layers.
    public func lacksFiles(ofImage name: String) async throws -> Bool {
        struct Image: Decodable {
            struct Manifest: Decodable {
                var Kind: String?
                var Available: Bool?
            }
            var Manifests: [Manifest]?
        }
        let path = try await path("/images/\(ClientRequest.escaped(name))/json?manifests=1")
        let response = try await client.send(ClientRequest("GET", .unix(socket), path, timeout: .seconds(120)))
        guard response.status != 404 else { return false }
        // An image from a registry also lists the platforms that were not pulled.
        let platforms = (try response.successful().decode(Image.self).Manifests ?? []).filter { $0.Kind == "image" }
        return !platforms.isEmpty && !platforms.contains { $0.Available == true }
    }
}
