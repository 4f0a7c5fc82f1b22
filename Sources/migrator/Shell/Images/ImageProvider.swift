import Contracts
import Glibc
import Identity
import MigratorCore
import MigratorStorage
import Runtime
import Transport

/// Gets the images of apps from this device, another device of the site, or the image's registry. If the operator has chosen an image by its
/// digest, only that one is used.
struct ImageProvider: Sendable {
    let docker: DockerClient
    let client: HTTPClient
    let cleaner: ImageCleaner
    let archives: ImageArchives
    /// See ``SiteSecretStore/login(to:_:)``.
    var login: @Sendable (ImageReference) async -> String? = { _ in nil }
    let fetches = ImageFetches()

    /// Also for that of another processor architecture, which only its registry can vouch for.
    static let otherImage = Problem(409, "other-image", "it sent another image")

    /// The other devices of the site.
    var peers: [PlacedNode] { archives.site.withLock { $0.peers } }

    /// Gets the image, unless it is here. Other devices are asked before the registry: they are near, and have the same image
    /// that the site runs already. The registry may have a newer one under the same name.
    ///
    /// - Returns: the image's name or ID.
    /// - Throws: `Problem` `no-image` if it can't be found.
    func provide(_ app: AppSpecification, peers: [PlacedNode]) async throws -> String {
        if let found = try await find(app) { return found }
        let image = NeededImage(name: app.image, digests: app.imageDigests)
        return try await fetches.result(for: image) { try await fetchOrPull(image, of: app, peers: peers) }
    }

    private func fetchOrPull(_ image: NeededImage, of app: AppSpecification, peers: [PlacedNode]) async throws -> String
    {
        let name = image.name
        try cleaner.add(name)
        var failures: [String] = []
        if let id = try await fetch(image, from: peers, &failures) { return try await giveName(id, name) }
        guard !image.isOfFiles else {
            let reasons = ["no device has sent the files of \(app.name), so run `poise up` again"] + failures
            throw Problem(404, "no-image", reasons.joined(separator: "; "))
        }
        do {
            let reference = ImageReference(name)
            try await pull(app.imageDigests?.registry.map(reference.with) ?? reference)
            if let found = try await find(app) { return found }
            failures.append(
                "its registry has another image under this name now: submit the app with --pull to use that one")
        } catch let problem as Problem { failures.append("its registry: \(problem.detail)") }
        throw Problem(404, "no-image", "image \(name) can't be found: \(failures.joined(separator: "; "))")
    }

    /// A login that has run out must not keep a public image away.
    func pull(_ image: ImageReference) async throws {
        let login = await login(image)
        do { try await docker.pull(image, login: login) } catch let problem as Problem {
            guard login != nil else { throw Self.explain(problem, of: image) }
            guard (try? await docker.pull(image, login: nil)) != nil else {
                let detail = "with the cluster's login: \(problem.detail)"
                throw Self.explain(Problem(problem.status, problem.code, detail), of: image)
            }
        }
        writeToDisk()
    }

    static func explain(_ problem: Problem, of image: ImageReference) -> Problem {
        let words = ["unauthorized", "auth credentials", "authorization failed", "authentication", "access denied"]
        guard words.contains(where: problem.detail.lowercased().contains) else { return problem }
        let advice = "If it wants a password, run `docker login \(image.registry)` and then `poise up`"
        return Problem(problem.status, problem.code, "\(problem.detail). \(advice)")
    }

    /// Gets the image that a copy of the app was made with, which may have been pruned since.
    ///
    /// - Returns: the image's name or ID; nil if it can't be found.
    func provide(_ identity: ImageIdentity, of app: AppSpecification) async throws -> String? {
        if let found = try await find(identity, named: app.image) { return found }
        do { _ = try await provide(app, peers: peers) } catch let problem as Problem where problem.code == "no-image" {
            return nil
        }
        return try await find(identity, named: app.image)
    }

    /// Gets an image that no app needs here yet, if the disk has room. It asks no registry, and takes its name from no other image.
    ///
    /// - Returns: the image's ID.
    func reserve(_ image: NeededImage) async throws -> String {
        if let id = try await id(of: image) { return id }
        guard archives.room > 0 else { throw ImageArchives.noRoom }
        var failures: [String] = []
        let sources = peers.filter { image.nodes.contains($0.id) } + peers.filter { !image.nodes.contains($0.id) }
        guard let id = try await fetch(image, from: sources, isUrgent: false, &failures) else {
            let code = failures.contains { $0.contains(Self.otherImage.detail) } ? Self.otherImage.code : "no-image"
            throw Problem(404, code, "no device has sent it: \(failures.joined(separator: "; "))")
        }
        if try await docker.image(image.name) == nil {
            try cleaner.add(image.name)
            try await docker.tag(id, image.name)
        }
        return id
    }

    /// Whether the app's image and that of its files are here, so that it can start without another device.
    func hasImages(of app: AppSpecification) async throws -> Bool {
        for image in app.neededImages where try await id(of: image) == nil { return false }
        return true
    }

    /// Gets both for a synchronous standby, if the disk has room.
    func provideImages(forStandbyOf app: AppSpecification) async throws {
        if try await hasImages(of: app) { return }
        guard archives.room > 0 else { throw ImageArchives.noRoom }
        try await provideFiles(of: app, peers: peers)
        _ = try await provide(app, peers: peers)
    }

    /// - Returns: nil if the image isn't here.
    func id(of image: NeededImage) async throws -> String? {
        let named = try await docker.image(image.name)
        guard let digests = image.digests else { return named?.Id }
        if let named, digests.match(named) { return named.Id }
        return try await docker.images().first(where: digests.match)?.Id
    }

    /// - Returns: the image's name or ID; nil if it isn't here.
    func find(_ app: AppSpecification) async throws -> String? {
        let named = try await docker.image(app.image)
        guard let digests = app.imageDigests else { return named == nil ? nil : app.image }
        if let named, digests.match(named) { return app.image }
        guard let found = try await docker.images().first(where: digests.match) else { return nil }
        return try await giveName(found.Id, app.image)
    }

    /// What an app's image consists of. It is fetched if it isn't here.
    func identity(of app: AppSpecification) async throws -> ImageIdentity {
        guard let image = try await docker.image(try await provide(app, peers: peers)) else {
            throw Problem(404, "no-image", "image \(app.image) was just removed")
        }
        return ImageIdentity(image)
    }

    /// The digests of an image that is here.
    func digests(of name: String) async throws -> ImageDigests? {
        guard let image = try await docker.image(name) else { return nil }
        let known = image.RepoDigests ?? []
        let registry = known.first { $0.hasPrefix(ImageReference(name).repository + "@") } ?? known.first
        let identity = ImageIdentity(image)
        return ImageDigests(
            content: identity.digest, registry: registry.map { String($0.split(separator: "@").last!) },
            volumes: identity.volumesDigest)
    }

    /// Checks an image that another device wants to send.
    func check(_ identity: ImageIdentity, of app: AppSpecification) async throws {
        guard let digests = app.imageDigests, !identity.matches(digests) else { return }
        // For another processor architecture only the registry can tell.
        if let registry = digests.registry {
            let reference = ImageReference(app.image).with(digest: registry)
            var image = try await docker.image(reference.pullName)
            if image == nil {
                try await pull(reference)
                image = try await docker.image(reference.pullName)
            }
            if let image, identity.matches(ImageIdentity(image)) { return }
        }
        throw Problem(409, "refused", "the image of \(app.name) is not the one that the operator has chosen")
    }

    /// Finds an image that another device has identified.
    ///
    /// - Returns: the image's name or ID; nil if it isn't here.
    func find(_ identity: ImageIdentity, named name: String) async throws -> String? {
        if let named = try await docker.image(name), identity.matches(ImageIdentity(named)) { return name }
        guard let found = try await docker.images().first(where: { identity.matches(ImageIdentity($0)) }) else {
            return nil
        }
        return try await giveName(found.Id, name)
    }

    /// Names an image that Poise has brought, so that `docker ps` shows the name, and so that the image is removed when no app needs it.
    /// An image that the device's owner has given this name keeps it.
    ///
    /// - Returns: the image's name or ID.
    private func giveName(_ id: String, _ name: String) async throws -> String {
        if let other = try await docker.image(name), other.Id != id {
            guard cleaner.has(name) else {
                try cleaner.add(id)
                return id
            }
            try cleaner.add(other.Id)
        }
        try await docker.tag(id, name)
        return try await docker.image(name)?.Id == id ? name : id
    }

    /// Loads an archive from another device. It can't name any other image than that of the app: otherwise a device could replace images
    /// of this one, also those of Poise.
    ///
    /// - Returns: IDs of images without a name.
    @discardableResult
    func load<Chunks: AsyncSequence & Sendable>(_ archive: Chunks, for name: String) async throws -> [String]
    where Chunks.Element == [UInt8] {
        let before = try await docker.imageNames()
        let loaded: LoadedArchive
        do { loaded = try await docker.load(archive) } catch {
            // Docker may have changed names before it failed.
            try await Task {
                let after = try await docker.imageNames()
                try await restore(before, of: before.keys.filter { after[$0] != before[$0] })
            }.value
            throw error
        }
        writeToDisk()
        try await restore(before, of: loaded.names.filter { $0 != name || before[$0] != nil })
        if let reason = loaded.failure { throw Problem(500, "engine-refused", reason) }
        for id in loaded.ids where try await docker.api.lacksFiles(ofImage: id) {
            try cleaner.add(id)
            throw Problem(500, "engine-refused", "the archive lacks files of the image")
        }
        return loaded.ids
    }

    /// Gives names back to the images that had them.
    private func restore(_ before: [String: String], of names: [String]) async throws {
        for name in names {
            if let id = before[name] { try await docker.tag(id, name) } else { try await docker.untag(name) }
        }
    }

    /// Loads the image from this device's own archive, or from the first of the others that has it.
    ///
    /// - Parameter isUrgent: whether an app waits for it. Otherwise it takes only the room that archives may have.
    /// - Returns: the image's ID; nil if all have failed.
    private func fetch(
        _ image: NeededImage, from peers: [PlacedNode], isUrgent: Bool = true, _ failures: inout [String]
    ) async throws -> String? {
        func receive<Chunks: AsyncSequence & Sendable>(_ chunks: Chunks) async throws -> String
        where Chunks.Element == [UInt8] {
            let ids =
                if isUrgent { try await load(chunks, for: image.name) } else {
                    try await load(archives.withinRoom(chunks, times: 2), for: image.name)
                }
            for id in ids { try cleaner.add(id) }
            // Without a digest, only the name tells which image is the app's.
            guard let id = image.digests == nil ? ids.first : try await id(of: image) else {
                throw Self.otherImage
            }
            return id
        }
        if let own = archives.read(image) {
            do { return try await receive(own) } catch let error where !(error is CancellationError) {
                failures.append("its archive here: \(Self.short(error))")
            }
        }
        for peer in peers where peer.migratorAddress != nil {
            do { return try await receive(try await download(image, from: peer)) } catch let error
                where !(error is CancellationError)
            {
                failures.append("\(peer.name): \(Self.short(error))")
            }
        }
        return nil
    }

    /// The image's archive, compressed.
    func download(_ image: NeededImage, from peer: PlacedNode) async throws -> ResponseChunks {
        let digest = image.digests.map { "&digest=\($0.content)" } ?? ""
        let path = "/images?name=\(ClientRequest.escaped(image.name))\(digest)"
        // Its Docker may write all layers to its disk first, once for each request. A second try only adds to that.
        let request = ClientRequest("GET", try peer.migrator, path, timeout: nil, stall: DockerClient.imageTime)
        return try await client.stream(request).successful().body
    }

    /// Docker doesn't sync the files of a new layer, so a power cut could leave them empty. No app waits for this.
    func writeToDisk() {
        Task {
            let root = try await docker.info().DockerRootDir
            for (_, place) in LayerDisk.locations(dockerRoot: root) {
                try await runBlocking { try OpenFile(open(place, O_RDONLY | O_CLOEXEC), place).syncFileSystem() }
            }
        }
    }

    private static func short(_ error: any Error) -> String { String("\(error)".prefix(160)) }
}

extension AppSpecification {
    var neededImages: [NeededImage] {
        [NeededImage(name: image, digests: imageDigests)] + (filesImage.map { [NeededImage(name: $0)] } ?? [])
    }
}

extension ImageDigests {
    private static let ownArchitecture: String? = {
        var system = utsname()
        uname(&system)
        let machine = withUnsafeBytes(of: system.machine) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
        return architectures(runBy: machine).first
    }()

    /// Another device may send the image of its own architecture.
    fileprivate func match(_ image: DockerImage) -> Bool {
        if let own = Self.ownArchitecture, architectures?.contains(own) == true, image.Architecture ?? own != own {
            return false
        }
        if ImageIdentity(image).matches(self) { return true }
        // Docker has checked it when it pulled the image.
        return registry.map { digest in image.RepoDigests?.contains { $0.hasSuffix("@" + digest) } ?? false } ?? false
    }
}
