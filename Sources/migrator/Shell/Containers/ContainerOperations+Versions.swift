import Contracts
import MigratorCore

/// Updates in which the new version of an app runs beside the earlier one first.
extension ContainerOperations {
    /// Bytes of memory that must stay free while two versions run.
    private static let memoryReserve: Int64 = 64 << 20

    /// Gets what a new version needs from elsewhere: its image, and folders of other computers. If something is missing, the earlier version
    /// isn't touched.
    func fetchImage(of placed: PlacedApp, peers: [PlacedNode]) async throws -> OperationOutcome {
        let image = try await image(of: placed.specification, peers: peers)
        let decrypted = try await secrets.decrypt(placed).specification
        try await docker.tryFolders(decrypted.volumes)
        try await data.checkSoleWriter(decrypted)
        try data.makeFolders(of: placed.specification, as: try await docker.info().userNamespace)
        try await learnData(from: try await list(of: placed.specification.name))
        // Both versions would write to these.
        var own = data.singleFilesPaths(for: placed.specification)
        if !own.isEmpty, !placed.specification.getsRounds, try await !data.hasSingleFiles(placed.specification.name) {
            own = []
        }
        let paths = try await volumePaths(of: image) + own
        guard data.ledger.imageMounts(of: placed.specification, paths: paths).isEmpty else { return .done() }
        var result = OperationResult()
        do {
            // The new version may need as much memory as the earlier one has now.
            for container in try await list(of: placed.specification.name) where container.state == .running {
                let needed = try await docker.memory(of: container.id) + Self.memoryReserve
                result.fitsBeside = needed < MemoryInformation.available
            }
            if result.fitsBeside { try await trials.prepare() }
        } catch {
            result.fitsBeside = false
            result.remark = "the earlier version must stop first: \(error)"
        }
        return .done(result)
    }

    /// Leads new connections to the new version, stops the earlier one, and gives the new one its place.
    func switchVersion(
        to new: AppContainer, from earlier: AppContainer?, _ placed: PlacedApp
    ) async throws -> OperationOutcome {
        let (isRunning, address) = (new.state == .running, placed.address)
        if isRunning { try await trials.prepare() }
        if let earlier {
            if isRunning { try await trials.leadClients(to: new.id, address) }
            _ = try await setAside(earlier, stopping: true)
        }
        runtime.endTrial(new.id)
        if isRunning { try await trials.end(new.id, address) }
        // The earlier version has changed a file while both ran. The new one begins again, as if it had waited.
        if !placed.specification.singleFiles.isEmpty, data.ledger[filesHolderOf: new.app] != .container(new.id),
            try await data.hasSingleFiles(new.app)
        {
            try await docker.stop(new.id)
            try await setAsideFiles(of: new.id, new.app)
            try await writeFiles(of: try await secrets.decrypt(placed), into: new.id, new.incarnation)
            try await inheritSingleFiles(of: placed, in: new.id)
            if isRunning { try await runtime.startAnew(new.id) }
        }
        // Last: its name tells that this is done.
        return try await takeBack(new)
    }
}
