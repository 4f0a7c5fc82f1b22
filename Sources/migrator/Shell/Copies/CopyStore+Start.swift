import Contracts
import Glibc
import MigratorCore
import Runtime

extension CopyStore {
    /// Starts an app from its copy. If its memory is not here or can't be restored, it is started with its files.
    ///
    /// - Parameter recordLoss: is called before the app starts without the memory that its copy should have, with the reason.
    func start(
        _ placed: PlacedApp, _ network: IPv4Network, recordLoss: (AppIncarnation, String) async -> Void
    ) async throws -> OperationOutcome {
        let specification = placed.specification
        let id = AppIncarnation(app: specification.name, incarnation: placed.incarnation)
        if try await containers.find(id)?.state == .running { return .done() }
        let folder = folder(id.app)
        try await exclusively(id.app) {
            try await folder.finishChanges()
            try folder.removeIncomplete()
        }
        guard let record = try folder.record() else { return .refused("its copy is gone") }
        guard let image = try await containers.images.find(record.image, named: specification.image) else {
            return .refused("the image of its copy is gone")
        }
        try await target.volumes.setAside(specification, for: id)
        let container = try await containers.create(placed, id.incarnation, network, image: image)
        try await moveFiles(of: record, from: folder, to: container)
        var loss = try folder.hadMemory() ? "the device with its copy was restarted, and has kept only the files" : nil
        if record.parts[PartSender.memory] != nil, let checkpoint = folder.checkpoint {
            let failure: String?
            do {
                try CheckpointFiles.checkImages(checkpoint)
                failure = try await containers.runtime.restore(container, checkpoint, closingConnections: true)?.reason
            } catch let refusal as Problem where refusal.status == 409 { failure = refusal.detail }
            loss = failure.map { "the memory of its copy can't be restored: \($0)" }
        }
        if let loss { await recordLoss(id, loss) }
        if try await containers.find(id)?.state != .running { try await containers.runtime.startAnew(container) }
        try folder.remove()
        return .done(OperationResult(remark: loss.map { "its memory is lost: \($0)" } ?? ""))
    }

    /// Moves the copied files into the container. It can be repeated.
    private func moveFiles(of record: CopyRecord, from copy: CopyFolder, to container: String) async throws {
        guard let container = try await containers.docker.container(container) else {
            throw Problem(503, "no-container", "the container is gone")
        }
        for part in record.parts.keys.sorted() where part != PartSender.memory {
            let files = copy.files(part)
            guard access(files, F_OK) == 0 else { continue }
            let folder = try await target.folder(of: part, container)
            try Folder.empty(folder)
            guard rename(files, folder) == 0 else { throw FileError("move", files) }
        }
    }
}
