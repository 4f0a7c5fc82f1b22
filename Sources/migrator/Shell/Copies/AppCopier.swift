import Contracts
import Glibc
import Logging
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization
import Transport

/// Copies protected apps to other devices. Several apps can be copied at the same time.
///
/// Most changes of an app's files are sent while it runs. Then it is paused while its memory and the last changes are saved on this device,
/// so that they fit together. So are other apps that write to the same files. It runs again before these are sent.
final class AppCopier: Sendable {
    /// What a device has of an app.
    struct Known: Sendable {
        var copy = AdvanceCopies.Copy()
        /// By part, if the device takes changed blocks.
        var trees: [String: CopiedTree] = [:]
    }

    private struct Key: Hashable {
        var id: AppIncarnation
        var device: NodeID
    }

    private let source: HandoffSource
    private let health: HealthChecks
    private let known = Mutex<[Key: Known]>([:])
    private let turns = CopyTurns()
    private let log = Logger(label: "copies")

    private var docker: DockerClient { source.docker }

    init(source: HandoffSource, health: HealthChecks) { (self.source, self.health) = (source, health) }

    /// Forgets what was copied of other apps, and to other devices.
    func prune(keeping apps: [PlacedApp]) {
        let kept = Set(
            apps.flatMap { app in
                let id = AppIncarnation(app: app.specification.name, incarnation: app.incarnation)
                return app.copyTargets.map { Key(id: id, device: $0) }
            })
        known.withLock { $0 = $0.filter { kept.contains($0.key) } }
    }

    /// - Parameter report: is called at the end, whatever the outcome.
    func copy(
        _ placed: PlacedApp, _ containerID: String, _ placement: Placement, to peer: PlacedNode,
        report: (CopyCost) -> Void
    ) async throws -> OperationOutcome {
        guard let container = try await docker.container(containerID),
            let image = try await docker.image(container.Image)
        else { return .refused("its container or its image is gone") }
        let id = AppIncarnation(app: placed.specification.name, incarnation: placed.incarnation)
        let (key, target) = (Key(id: id, device: peer.id), try peer.migrator)
        let sender = PartSender(client: source.client, target: target, path: "/copies/\(id.app)/\(id.incarnation)")
        let reply = try await offer(image, from: placement.here, sender)
        let onlyVolumes = placed.specification.protection?.content == .volumes
        let withMemory = !onlyVolumes && placed.specification.move == .live
        if withMemory, let reason = container.runtimeRefusal { return .refused(reason) }
        let folders = try await source.folders(of: container).filter { !onlyVolumes || $0.part != "layer" }
        var files = try CopiedFiles(folders, known.withLock { $0[key] } ?? Known(), reply, sender)
        var (pause, isComplete): (Range<Int64>?, Bool) = (nil, false)
        defer {
            let age = pause.map { MonotonicClock.nowMilliseconds() - $0.lowerBound } ?? 0
            let bytes = files.changedBytes + (isComplete ? 0 : files.firstBytes)
            report(CopyCost(pause: Int64(pause?.count ?? 0), age: age, bytes: bytes))
        }
        do {
            async let checked: Void? = try? health.runIfOverdue(container.Id)
            try await files.sendWhileRunning()
            _ = await checked
            let folder = try await makeFolder(container.Id, id, withMemory: withMemory)
            defer { removeFolder(folder, id) }
            let writers = Self.otherWriters(to: folders.compactMap(\.data), than: id.app, placement)
            try await save(container.Id, id, with: writers, &files, in: folder, withMemory: withMemory, &pause)
            var parts = try await files.sendSaved(in: folder + ".files")
            if withMemory { parts.append(try await sendMemory(folder, sender, &files.known.copy)) }
            // Until now a failure leaves the other device with the earlier copy. If this request fails, nobody knows which one it has.
            known.withLock { $0[key] = nil }
            let complete = ClientRequest("POST", target, sender.path + "/complete", timeout: .seconds(300))
            try await source.client.send(complete, json: parts).successful()
        } catch let problem as Problem where ["unknown-copy", "invalid-changes"].contains(problem.code) {
            known.withLock { $0[key] = nil }
            return .retryLater(problem.detail)
        }
        isComplete = true
        known.withLock { [new = files.known] in $0[key] = new }
        log.debug("\(files.changedBytes) bytes of the files of \(id.app) had changed")
        return .done(OperationResult(changedFileBytes: files.changedBytes))
    }

    private func offer(_ image: DockerImage, from here: NodeID, _ sender: PartSender) async throws -> CopyReply {
        let offer = CopyOffer(
            from: here, image: ImageIdentity(image), userNamespace: try await docker.info().userNamespace)
        let reply: CopyReply = try await source.client.send(
            ClientRequest("POST", sender.target, sender.path, timeout: .seconds(120)), json: offer
        ).successful().decode()
        try await source.sendImage(
            image, offer.image, knownLayers: reply.knownLayers, to: sender.path + "/image", sender.target)
        return reply
    }

    private func sendMemory(
        _ folder: String, _ sender: PartSender, _ copy: inout AdvanceCopies.Copy
    ) async throws -> PartDigest {
        try await runBlocking { try PagesFile.numberByOwner(in: folder) }
        let sent = try await sender.sendMemory(folder, &copy)
        copy.pages = try await runBlocking { try KnownPages(folder) }
        return sent
    }

    /// The folder in memory for the app's checkpoint. If other copies have the room for it, this waits for them.
    private func makeFolder(_ container: String, _ id: AppIncarnation, withMemory: Bool) async throws -> String {
        let size = withMemory ? try await docker.memory(of: container) : 0
        let folder = try await turns.reserve(size, for: id) { bytes in
            try source.checkpoints.makeCopy(container, id.incarnation, bytes: bytes)
        }
        guard let folder else {
            throw Problem(409, "refused", "this device has too little free memory to copy the app's memory")
        }
        return folder
    }

    private func removeFolder(_ folder: String, _ id: AppIncarnation) {
        for path in [folder, folder + ".files"] { try? Folder.remove(path) }
        turns.release(id)
    }

    /// The other apps on this device that may change this data.
    private static func otherWriters(to data: [DataName], than app: String, _ placement: Placement) -> [String] {
        placement.apps.filter { $0.node == placement.here }.map(\.specification).filter { other in
            let written = other.volumes.filter { !$0.readOnly }.compactMap(DataName.init)
            return other.name != app && written.contains { data.contains(where: $0.overlaps) }
        }.map(\.name)
    }

    private func runningContainers(of apps: [String]) async throws -> [String] {
        guard !apps.isEmpty else { return [] }
        return try await docker.containers(labels: [ContainerNames.appLabel]).compactMap(AppContainer.init)
            .filter { apps.contains($0.app) && $0.state == .running && !$0.isSetAside }.map(\.id)
    }

    /// - Parameters:
    ///   - writers: other apps that stand still with it.
    ///   - pause: is set to the monotonic milliseconds in which the app stood still.
    private func save(
        _ container: String, _ id: AppIncarnation, with writers: [String], _ files: inout CopiedFiles,
        in folder: String, withMemory: Bool,
        _ pause: inout Range<Int64>?
    ) async throws {
        try Folder.make(folder + ".files")
        try await turns.beginPause()
        defer { turns.endPause(id) }
        let others = try await runningContainers(of: writers)
        try await source.runtime.preparePause(of: [container] + others)
        let began = MonotonicClock.nowMilliseconds()
        defer { pause = began..<MonotonicClock.nowMilliseconds() }
        do {
            try await docker.call("POST", "/containers/\(container)/pause")
            for other in others { try await docker.pause(other) }
            try await files.save(in: folder + ".files")
            // Docker ends the pause after this.
            if withMemory, let failure = try await source.runtime.checkpoint(container, folder, leaveRunning: true) {
                throw Problem(
                    failure.isTemporary ? 503 : 409, "no-checkpoint", "it can't be checkpointed: \(failure.reason)")
            }
        } catch {
            for container in [container] + others { await unpause(container) }
            throw error
        }
        for container in [container] + others { await unpause(container) }
        log.info("\(id.app) was paused for \(MonotonicClock.nowMilliseconds() - began) ms to copy it")
    }

    /// Also if this task was cancelled. If it fails, the machine does it again.
    private func unpause(_ container: String) async {
        _ = await Task { [docker] in
            try? await docker.call("POST", "/containers/\(container)/unpause", accepting: [404, 409, 500])
        }.value
    }
}

/// Shares the device's memory and processors among copies that are made at the same time.
final class CopyTurns: Sendable {
    /// Milliseconds for which a copy waits until another app's pause has ended. Two pauses at once would both take longer.
    private static let pauseTimeout: Int64 = 2_000

    /// Bytes of checkpoints that are not written yet. It is 0 from then until their removal.
    private let reserved = Mutex<[AppIncarnation: Int64]>([:])
    private let pauses = Mutex(0)

    /// - Parameter make: returns nil if the memory has no room for so many bytes.
    /// - Returns: nil if there is no room though no other copy has any.
    func reserve(_ bytes: Int64, for id: AppIncarnation, make: (Int64) throws -> String?) async throws -> String? {
        while true {
            let (folder, isAlone) = try reserved.withLock { reserved in
                let folder = try make(reserved.values.reduce(bytes, +))
                if folder != nil { reserved[id] = bytes }
                return (folder, reserved.isEmpty)
            }
            if folder != nil || isAlone { return folder }
            try await Task.sleep(for: .milliseconds(200))
        }
    }

    func release(_ id: AppIncarnation) { reserved.withLock { $0[id] = nil } }

    func beginPause() async throws {
        let end = MonotonicClock.nowMilliseconds() + Self.pauseTimeout
        func begin(_ pauses: inout Int) -> Bool {
            guard pauses == 0 || MonotonicClock.nowMilliseconds() >= end else { return false }
            pauses += 1
            return true
        }
        while !pauses.withLock({ begin(&$0) }) { try await Task.sleep(for: .milliseconds(20)) }
    }

    func endPause(_ id: AppIncarnation) {
        pauses.withLock { $0 -= 1 }
        reserved.withLock { $0[id] = 0 }
    }
}
