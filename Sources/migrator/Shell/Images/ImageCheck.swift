import Contracts
import Glibc
import Logging
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization
import Transport

/// Finds images that this device's disk has damaged, and fetches them again.
///
/// Docker can't replace a layer that any container or other image uses, and loads none that it believes to have. So
/// the damaged files are replaced in the layer's folder.
final class ImageCheck: Sendable {
    /// Milliseconds until the archives are first read, so that apps start before, and from then to the next time.
    private static let archiveDelay: Int64 = 15_000
    private static let archiveInterval: Int64 = 7 * 86_400_000

    /// Each try unpacks the image.
    private static let retryDelay = Duration.seconds(300)

    private typealias Archive = any AsyncSequence<[UInt8], any Error> & Sendable
    private typealias Layer = (digest: String, folder: String)

    private let images: ImageProvider
    private let data: DeviceData
    /// By app, of those that were placed here.
    private let needed = Mutex<[String: NeededImage]>([:])
    /// The images with which apps have failed since the last look. After a failed update, an app has another by then.
    private let failed = Mutex<[String: NeededImage]>([:])
    private let log = Logger(label: "images")

    private var docker: DockerClient { images.docker }

    init(images: ImageProvider, data: DeviceData) {
        self.images = images
        self.data = data
    }

    func note(_ placement: Placement) {
        for app in placement.apps.filter({ $0.node == placement.here }).map(\.specification) {
            needed.withLock { $0[app.name] = NeededImage(name: app.image, digests: app.imageDigests) }
        }
    }

    func note(_ receipt: Receipt) {
        guard receipt.outcome == .failed || receipt.condition?.isCrashLoop == true else { return }
        noteFailure(of: receipt.app)
    }

    private func noteFailure(of app: String) {
        guard let image = needed.withLock({ $0[app] }) else { return }
        failed.withLock { $0[image.key] = image }
    }

    /// Runs until the task is cancelled. An image is checked once, when an app fails with it. That is only worth it
    /// for those from before this start: the kernel has just had all files of the others.
    ///
    /// - Parameters:
    ///   - isFirstStart: whether migrator has never run here.
    ///   - retried: returns the apps whose operations fail.
    func run(isFirstStart: Bool, retried: () async -> [String]) async throws {
        var unchecked: Set<String>? = isFirstStart ? [] : nil
        var nextArchives = MonotonicClock.nowMilliseconds() + Self.archiveDelay
        while true {
            if unchecked == nil {
                let all = try? await docker.get("/images/json?all=1", as: [DockerImageSummary].self)
                unchecked = all.map { Set($0.map(\.Id)) }
            }
            try await waitForNextCheck(in: .seconds(5))
            for app in await retried() { noteFailure(of: app) }
            let suspects = failed.withLock { failed in
                defer { failed = [:] }
                return failed.values
            }
            for image in suspects where unchecked?.isEmpty == false {
                guard let id = try? await images.id(of: image), unchecked?.contains(id) == true else { continue }
                do { if try await mend(image, id) { unchecked?.remove(id) } } catch {
                    unchecked?.remove(id)
                    log.warning("the image \(image.name) can't be checked for damage: \(error)")
                }
            }
            guard MonotonicClock.nowMilliseconds() >= nextArchives else { continue }
            nextArchives += Self.archiveInterval
            for key in await images.archives.removeDamaged() { data.damaged.report("image archive \(key.prefix(12))") }
        }
    }

    /// - Returns: false if the layers could not all be compared, because a device that may have them doesn't answer.
    private func mend(_ image: NeededImage, _ id: String) async throws -> Bool {
        guard let found = try await docker.image(id), let digests = found.RootFS.Layers else { return true }
        guard 3 * (found.Size ?? 0) < images.archives.room else { throw ImageArchives.noRoom }
        var layers: [Layer] = zip(digests, try await docker.layerFolders(of: id, count: digests.count)).map { ($0, $1) }
        var isAnyAway = false
        // Docker's own archive is made of the damaged files, unless it has the containerd image store.
        var sources: [() async throws -> Archive?] = [{ try await self.docker.save(id) }]
        sources.append { self.images.archives.read(image) }
        for peer in images.peers {
            sources.append {
                do { return try await self.images.download(image, from: peer) } catch let error as HTTPClientError {
                    isAnyAway = true
                    throw error
                }
            }
        }
        for source in sources where !layers.isEmpty {
            let scratch = try await data.scratchFolder(for: .volume(id))
            do {
                if let archive = try await source() { try await compare(&layers, of: image, archive, in: scratch) }
            } catch let error where !(error is CancellationError) {
                log.info("an archive of the image \(image.name) is of no use: \(error)")
            }
            try await runBlocking { try FileTree.remove(scratch) }
        }
        guard layers.isEmpty || isAnyAway else { throw Problem(404, "no-image", "no device has all its layers whole") }
        if isAnyAway, !layers.isEmpty { try await Task.sleep(for: Self.retryDelay) }
        return layers.isEmpty
    }

    /// Mends the layers that the archive has with the right digest, and removes them from the list.
    private func compare(
        _ layers: inout [Layer], of image: NeededImage, _ archive: Archive, in scratch: String
    ) async throws {
        let (packed, unpacked) = ("\(scratch)/image", "\(scratch)/layer")
        let check: @Sendable () throws -> Void = { try Folder.checkRoom(scratch, for: "an image") }
        try Folder.make(packed)
        try await TarProcess.unpack(archive, into: packed, check: check)
        for blob in Folder.names("\(packed)/blobs/sha256").map({ "\(packed)/blobs/sha256/\($0)" })
        where DataFolders.kind(at: blob) == S_IFREG {
            let digest = "sha256:" + (try await Self.output(of: "sha256sum", withLayer: blob).prefix(64))
            guard layers.contains(where: { $0.digest == digest }) else { continue }
            try Folder.make(unpacked)
            let tar =
                [TarProcess.program, "--extract", "--same-owner", "--same-permissions", "--file=-"] + TarProcess.common
            _ = try await Self.output(
                of: "cd \"$2\" && set -f && \(tar.joined(separator: " "))", withLayer: blob, unpacked)
            for (_, folder) in layers.filter({ $0.digest == digest }) {
                let mended = try await runBlocking { try Self.mend(layer: folder, from: unpacked) }
                guard !mended.isEmpty else { continue }
                log.warning("\(mended.count) files of the image \(image.name) are replaced, such as \(mended[0])")
                data.damaged.report("image \(image.name)")
            }
            layers.removeAll { $0.digest == digest }
            try await runBlocking { try FileTree.remove(unpacked) }
        }
    }

    /// Gives a shell command the tar archive of a layer, which may be compressed with gzip or zstd.
    private static func output(of command: String, withLayer file: String, _ folder: String = "") async throws -> String
    {
        let process = try ChildProcess(
            "/bin/sh", ["-c", "zstd -qdcf \"$1\" | (\(command))", "sh", file, folder], .output)
        var output: [UInt8] = []
        while case let chunk = try await process.read(), !chunk.isEmpty { output += chunk }
        guard try await process.finish() == 0 else {
            throw ProcessError(process.errorMessages ?? "a layer is unreadable")
        }
        return String(decoding: output, as: UTF8.self)
    }

    /// Replaces the files, folders and links of a layer that are missing, or differ from those in `original`.
    ///
    /// - Returns: their paths.
    static func mend(layer: String, from original: String) throws -> [TreePath] {
        let (good, stored) = (try FileTree(original), try FileTree(layer))
        var entries: [(path: TreePath, status: stat)] = []
        try good.list(isLive: false) { entries.append(($0, $1)) }
        var mended: [TreePath] = []
        for (path, status) in entries where [S_IFREG, S_IFDIR, S_IFLNK].contains(status.kind) {
            // Docker turns whiteouts into something else.
            guard !path.names.contains(where: { $0.starts(with: ".wh.".utf8) }) else { continue }
            let (source, place) = (try good.place(path), try stored.place(path))
            let present = try place.status()
            if present?.kind == status.kind, (try? isSame(source, place, kind: status.kind)) == true { continue }
            var attributes = try source.attributes(status)
            // With user namespaces Docker has given the files other owners.
            if let present { (attributes.owner, attributes.group) = (present.st_uid, present.st_gid) }
            try place.remove()
            try copy(source, to: place, kind: status.kind)
            try place.set(attributes)
            try place.folder.writeToDisk()
            mended.append(path)
        }
        return mended
    }

    private static func isSame(_ a: FileTree.Place, _ b: FileTree.Place, kind: mode_t) throws -> Bool {
        switch kind {
        case S_IFREG: try a.contentDigest() == b.contentDigest()
        case S_IFLNK: try a.linkTarget() == b.linkTarget()
        default: true
        }
    }

    private static func copy(_ source: FileTree.Place, to place: FileTree.Place, kind: mode_t) throws {
        switch kind {
        case S_IFREG:
            let file = try place.open(O_WRONLY | O_CREAT | O_EXCL)
            try source.forEachChunk { try file.write($0, at: $1) }
            try file.writeToDisk()
        case S_IFLNK:
            try place.check("make", symlinkat(try source.linkTarget().terminated, place.folder.descriptor, place.name))
        default: try place.check("make", mkdirat(place.folder.descriptor, place.name, 0o700))
        }
    }
}
