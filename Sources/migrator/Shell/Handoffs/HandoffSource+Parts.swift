import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime
import Transport

/// An app's parts: its memory as a checkpoint, and its files. Each is sent once while the app runs, and its changes
/// after the app has stopped. So the app stands still only for a moment, also on a slow network.
extension HandoffSource {
    /// So often CRIU may fail for a reason that Poise doesn't know, before that counts as lasting.
    private static let failureLimit = 3

    /// Copies the apps' files and memory while they run.
    ///
    /// - Returns: the bytes that were sent, by app.
    /// - Throws: a refusal if an app can't be moved. None has been stopped then.
    func copy(_ group: [OutgoingHandoff], _ target: Endpoint) async throws -> [String: Int64] {
        var made = try await openCopies(group, target)
        let sent = try await snapshots.precopy(moving: group.map(\.app)) { [made] in try await copyFiles(group, made) }
        var bytes = [group[0].app: sent]
        for (index, handoff) in group.enumerated() where !handoff.isCold && made[index].restartReason == nil {
            try await OperationFailure.naming(handoff.app) {
                do {
                    bytes[handoff.app, default: 0] += try await copyMemory(handoff, target, &made[index].memory)
                } catch let
                    problem as Problem where handoff.networkOwner != nil && !problem.isTemporary
                {
                    made[index].restartReason = problem.detail
                }
            }
        }
        for (handoff, copy) in zip(group, made) { copies[handoff.id] = copy }
        return bytes
    }

    /// Opens the replicas of all apps at the target.
    private func openCopies(_ group: [OutgoingHandoff], _ target: Endpoint) async throws -> [Precopies.Copy] {
        var all: [Precopies.Copy] = []
        var found: [[AppFolder]] = []
        for handoff in group {
            try await OperationFailure.naming(handoff.app) {
                guard let container = try await docker.container(handoff.containerID) else {
                    throw Problem(409, "refused", "the app's container is gone at the source")
                }
                var copy = Precopies.Copy()
                if handoff.networkOwner != nil, !handoff.isCold, !runtime.canSaveFollower(container.Id) {
                    copy.restartReason =
                        container.runtimeRefusal == nil
                        ? "CRIU can't restore it there if Docker has the setting userns-remap"
                        : "an earlier version of Poise had started it"
                } else if !handoff.isCold, let reason = container.runtimeRefusal {
                    throw Problem(409, "refused", reason)
                }
                try await passOnMoveLabel(of: handoff.app, to: container.Id)
                found.append(try await folders(of: container))
                all.append(copy)
            }
        }
        for (index, folders) in AppFolder.distribute(found).enumerated() {
            let handoff = group[index]
            let placed = try await placements.current().apps.first { $0.specification.name == handoff.app }
            let getsRounds = placed?.synchronousStandby.map { $0.isCurrent && $0.node == handoff.order.to } == true
            for folder in folders {
                let remote = RemoteReplica(
                    client: client, target: target, id: handoff.id, part: folder.part, isMove: true)
                let open = { @Sendable in try await senders.open(folder, to: handoff.order.to, remote) }
                let opened = try await OperationFailure.naming(handoff.app) {
                    guard getsRounds, folder.data != nil else { return try await open() }
                    // The target puts the replica into the new container.
                    _ = try await remote.open()
                    return RoundSender(open: open)
                }
                all[index].senders.append(opened)
            }
        }
        return all
    }

    /// The label can change without a new container, so the runtime is told before each checkpoint.
    func passOnMoveLabel(of app: String, to container: String) async throws {
        let placed = try await placements.current().apps.first { $0.specification.name == app }
        if placed?.specification.options.insistsOnLiveMoves == true {
            try runtime.request(.insists, container, "")
        } else {
            runtime.withdraw(.insists, container)
        }
    }

    /// Sends what has changed since the apps were copied, or everything.
    ///
    /// - Returns: the parts by app.
    func sendParts(_ group: [OutgoingHandoff], _ target: Endpoint) async throws -> [String: [PartDigest]] {
        for handoff in group { pauses.mark("record the checkpoint", of: handoff.id) }
        var made = group.compactMap { copies[$0.id] }
        // A second try can't use the same copies, because the first has changed them.
        for handoff in group { copies[handoff.id] = nil }
        if made.count < group.count { made = try await openCopies(group, target) }
        return try await withThrowingTaskGroup(of: (String, [PartDigest]).self) { tasks in
            for (handoff, copy) in zip(group, made) {
                tasks.addTask {
                    try await OperationFailure.naming(handoff.app) {
                        (handoff.app, try await sendParts(handoff, copy, target))
                    }
                }
            }
            return try await tasks.reduce(into: [:]) { $0[$1.0] = $1.1 }
        }
    }

    private func sendParts(
        _ handoff: OutgoingHandoff, _ copy: Precopies.Copy, _ target: Endpoint
    ) async throws -> [PartDigest] {
        let checkpoint = checkpoints.findComplete(handoff.containerID, handoff.order.incarnation)
        guard checkpoint != nil || handoff.isCold else {
            throw Problem(409, "refused", "the app's checkpoint is gone at the source")
        }
        var parts: [PartDigest] = []
        if let checkpoint {
            var memory = copy.memory
            let socket = runtime.path(.pages, handoff.containerID)
            do {
                parts = [try await sender(handoff, target).streamMemory(checkpoint, from: socket, &memory)]
            } catch let problem as Problem where problem.code == "unknown-copy" {
                // The target doesn't have the pages that the changes belong to.
                memory = SentMemory()
                parts = [try await sender(handoff, target).streamMemory(checkpoint, from: socket, &memory)]
            }
            pauses.mark("send the memory", of: handoff.id)
        }
        for sender in copy.senders { parts.append(try await sender.finish()) }
        pauses.mark("send the files", of: handoff.id)
        return parts
    }

    private func sender(_ handoff: OutgoingHandoff, _ target: Endpoint) -> CheckpointSender {
        CheckpointSender(client: client, target: target, path: path(handoff))
    }

    /// The folders with the app's files: its writable layer, its volumes, and its paths below `POISE_DATA`.
    func folders(of container: DockerContainer) async throws -> [AppFolder] {
        var parts = try data.parts(of: container)
        if let index = parts.firstIndex(where: { $0.part == "volume:\(DataPart.singleFiles)" }) {
            parts[index].links = try await data.singleFiles(of: container)
        }
        return [AppFolder(part: "layer", path: try await docker.writableLayer(of: container))] + parts
    }

    /// One round of all folders, while the apps run.
    ///
    /// - Returns: the bytes of the changes.
    func copyFiles(_ group: [OutgoingHandoff], _ made: [Precopies.Copy]) async throws -> Int64 {
        defer { transfers.end(group[0].app, .move) }
        let bytes = try await made.flatMap(\.senders).precopy { done, total in
            transfers.update(group[0].app, .move, done: done, total: total)
        }
        return bytes.reduce(0, +)
    }

    private func copyMemory(
        _ handoff: OutgoingHandoff, _ target: Endpoint, _ copy: inout SentMemory
    ) async throws -> Int64 {
        let id = handoff.containerID
        // If the app has ended, its last checkpoint says so.
        guard try await docker.container(id)?.State.Running == true else { return 0 }
        var bytes: Int64 = 0
        var rounds = MemoryRounds()
        var failures = 0
        while rounds.needsAnother {
            if let percent = rounds.cpuLimit {
                copy.slowdown = copy.slowdown ?? SlowedContainer(id, runtime)
                try runtime.request(.slowdown, id, "\(percent)")
            }
            let size = try await docker.sharedMemory(of: id)
            let round = try checkpoints.makeRound(id, handoff.order.incarnation, bytes: size)
            defer { withExtendedLifetime(round) {} }
            let pages = ContainerRuntime.Pages.streamed(since: copy.round?.folder)
            if let found = try await runtime.checkpoint(id, round.folder, leaveRunning: true, pages: pages) {
                let failure = handoff.group == nil ? found : found.inGroup(after: [])
                // The last checkpoint is tried more often.
                if failure != found { break }
                guard !failure.isTemporary else { break }
                failures += 1
                if failure.cause == .unknown, failures < Self.failureLimit { continue }
                // After a copy has succeeded, the last checkpoint decides.
                guard copy.round == nil else { break }
                if failure.isLasting { throw Problem(409, OperationOutcome.unmovableCode, failure.reason) }
                throw Problem(409, "refused", "it can't be checkpointed: \(failure.reason)")
            }
            let began = MonotonicClock.nowMilliseconds()
            let socket = runtime.path(.pages, id)
            let sent = try await sender(handoff, target).streamMemory(round.folder, from: socket, &copy).bytes
            rounds.record(bytes: sent, milliseconds: MonotonicClock.nowMilliseconds() - began)
            copy.round = round
            bytes += sent
        }
        return bytes
    }
}
