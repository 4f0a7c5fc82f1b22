import Contracts
import Glibc
import MigratorCore
import Runtime
import Transport

/// An app's parts: its memory as a checkpoint, and its files. Each is sent once while the app runs, and its changes after the app has
/// stopped. So the app stands still only for a moment, also on a slow network.
extension HandoffSource {
    /// Milliseconds. If a copy takes longer, much has changed meanwhile, and the changes are sent once more.
    private static let slowCopy: Int64 = 2_000
    private static let copyLimit = 3
    /// Milliseconds. If the last copy of the files takes longer, they can't be sent in the time that a move has after the app has stopped.
    private static let longestCopy: Int64 = 30_000

    /// Copies the app's files and memory while it runs.
    ///
    /// - Returns: the bytes that were sent.
    /// - Throws: `Problem` `refused` if the app can't be moved. It hasn't been stopped then.
    func copy(_ handoff: OutgoingHandoff, _ target: Endpoint) async throws -> Int64 {
        guard copies[handoff.id] == nil else { return 0 }
        guard let container = try await docker.container(handoff.containerID) else { return 0 }
        if !handoff.isCold, let reason = container.runtimeRefusal { throw Problem(409, "refused", reason) }
        var copy = AdvanceCopies.Copy()
        var bytes: Int64 = 0
        copy.folders = try await folders(of: container)
        bytes += try await copyFiles(handoff, target, &copy)
        if !handoff.isCold { bytes += try await copyMemory(handoff, target, &copy) }
        copies[handoff.id] = copy
        return bytes
    }

    /// Sends what has changed since the app was copied, or everything.
    func sendParts(_ handoff: OutgoingHandoff, _ target: Endpoint) async throws -> [PartDigest] {
        let checkpoint = checkpoints.findComplete(handoff.containerID, handoff.order.incarnation)
        guard checkpoint != nil || handoff.isCold else {
            throw Problem(409, "refused", "the app's checkpoint is gone at the source")
        }
        var copy = copies[handoff.id].flatMap { $0.isUsable ? $0 : nil } ?? AdvanceCopies.Copy()
        // A second try can't use the same copy, because the first has changed it.
        copies[handoff.id] = nil
        defer { copy.freeLater() }
        if copy.folders.isEmpty {
            guard let container = try await docker.container(handoff.containerID) else {
                throw Problem(409, "refused", "the app's container is gone at the source")
            }
            copy.folders = try await folders(of: container)
        }
        var parts: [PartDigest] = []
        if let checkpoint {
            parts.append(
                try await withFullRetry(&copy) { try await sender(handoff, target).sendMemory(checkpoint, &$0) })
        }
        for folder in copy.folders {
            parts.append(
                try await withFullRetry(&copy) {
                    try await sender(handoff, target).sendFiles(folder, &$0, isLive: false, isRepeatable: true)
                })
        }
        return parts
    }

    /// Sends a part again as a whole if the target doesn't have the copy that the changes belong to.
    private func withFullRetry(
        _ copy: inout AdvanceCopies.Copy, _ send: (inout AdvanceCopies.Copy) async throws -> PartDigest
    ) async throws -> PartDigest {
        do { return try await send(&copy) } catch let problem as Problem where problem.code == "unknown-copy" {
            var nothing = AdvanceCopies.Copy()
            return try await send(&nothing)
        }
    }

    private func sender(_ handoff: OutgoingHandoff, _ target: Endpoint) -> PartSender {
        PartSender(client: client, target: target, path: path(handoff))
    }

    /// The folders with the app's files: its writable layer, its volumes, and its paths below `POISE_DATA`.
    func folders(of container: DockerContainer) async throws -> [AppFolder] {
        [AppFolder(part: "layer", path: try await docker.writableLayer(of: container))]
            + (try data.parts(of: container))
    }

    private func copyFiles(
        _ handoff: OutgoingHandoff, _ target: Endpoint, _ copy: inout AdvanceCopies.Copy
    ) async throws -> Int64 {
        var bytes: Int64 = 0
        var duration = Int64.max
        for _ in 1...Self.copyLimit where duration > Self.slowCopy {
            let began = MonotonicClock.nowMilliseconds()
            for folder in copy.folders {
                bytes += try await sender(handoff, target).sendFiles(folder, &copy, isLive: true, isRepeatable: true)
                    .bytes
            }
            duration = MonotonicClock.nowMilliseconds() - began
        }
        guard duration < Self.longestCopy else {
            throw Problem(
                409, "refused",
                "the app changes its files faster than they can be sent: the last changes took \(duration / 1_000) s")
        }
        return bytes
    }

    private func copyMemory(
        _ handoff: OutgoingHandoff, _ target: Endpoint, _ copy: inout AdvanceCopies.Copy
    ) async throws -> Int64 {
        let id = handoff.containerID
        var bytes: Int64 = 0
        var last = Int64.max
        for attempt in 1...Self.copyLimit {
            let size = try await docker.memory(of: id)
            guard let files = try checkpoints.makeCopy(id, handoff.order.incarnation, bytes: size) else { break }
            defer { try? Folder.remove(files) }
            if let failure = try await runtime.checkpoint(id, files, leaveRunning: true) {
                guard !failure.isTemporary else { break }
                if failure.cause == .unknown, attempt < Self.copyLimit { continue }
                // After a copy has succeeded, the last checkpoint decides.
                guard copy.pages == nil else { break }
                if failure.isLasting { throw Problem(409, OperationOutcome.unmovableCode, failure.reason) }
                throw Problem(409, "refused", "it can't be checkpointed: \(failure.reason)")
            }
            let began = MonotonicClock.nowMilliseconds()
            let sent = try await sender(handoff, target).sendMemory(files, &copy).bytes
            copy.pages = try await runBlocking { try KnownPages(files) }
            bytes += sent
            // If the app changes its memory as fast as it is sent, another copy is of no use.
            if MonotonicClock.nowMilliseconds() - began < Self.slowCopy || sent > last / 2 { break }
            last = sent
        }
        return bytes
    }
}
