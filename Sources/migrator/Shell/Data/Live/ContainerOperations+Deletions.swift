import Contracts
import Logging
import MigratorCore
import Runtime

/// Carries out the operator's deletions of data on this device. Each step can be repeated.
extension ContainerOperations {
    /// A deletion that has ended must not run a second time, beside a start that makes new data.
    private static let deleting = ActiveUploads()

    /// Goes on with the deletions that are due and chosen. One that fails stays due.
    ///
    /// - Returns: those of them that are not complete.
    @discardableResult
    func performDeletions(
        _ placement: Placement, where isChosen: @escaping @Sendable (DataDeletion) -> Bool = { _ in true }
    ) async throws -> [DataDeletion] {
        try data.change { $0.note(placement.deletions ?? []) }
        guard data.ledger.dueDeletions.contains(where: isChosen) else { return [] }
        return try await Self.deleting.run(AppIncarnation(app: "", incarnation: 0), isPolite: true) { [self] in
            for deletion in data.ledger.dueDeletions where isChosen(deletion) {
                do { try await perform(deletion, placement) } catch let error where !(error is CancellationError) {
                    Logger(label: "data").warning("\(deletion.name) is not deleted yet: \(error)")
                }
            }
            return data.ledger.dueDeletions.filter(isChosen)
        }
    }

    /// Call it before new data is put in place.
    ///
    /// - Throws: `Problem` `busy` while the deletion of earlier data with one of these names is not complete.
    func completeDeletions(of names: [DataName], _ placement: Placement) async throws {
        let open = try await performDeletions(placement) { names.contains(where: $0.name.overlaps) }
        if let name = open.first?.name { throw Problem(409, "busy", "the earlier \(name) is not deleted yet") }
    }

    private func perform(_ deletion: DataDeletion, _ placement: Placement) async throws {
        guard !deletion.isBeingReplaced(in: placement), try await removeEarlierContainers(deletion, placement) else {
            return
        }
        for entry in data.setAsideData where data.ledger.covers(entry, deletion) { try await data.remove(entry) }
        var removed: [DataName] = []
        for volume in try await docker.volumes(labels: []) where isDeleted(volume, by: deletion, on: placement.here) {
            // Docker keeps it for a container that has it: one of a later app, or one that isn't the cluster's.
            try await docker.removeVolume(volume.Name)
            if try await data.volume(.volume(volume.Name)) == nil { removed.append(.volume(volume.Name)) }
        }
        try data.change { $0.complete(deletion, removed: removed) }
    }

    /// A volume that the cluster has never used on this device only has the same name.
    private func isDeleted(_ volume: DockerVolume, by deletion: DataDeletion, on here: NodeID) -> Bool {
        let name = DataName.volume(volume.Name)
        guard data.ledger.covers(name, deletion) else { return false }
        let piece = data.piece(name, at: volume.Mountpoint)
        let isOwn = volume.Labels?[ContainerNames.siteLabel] == site || piece != nil
        return (deletion.node == here || isOwn && !volume.isGivenBack) && piece?.user.incarnation ?? 0 < deletion.number
    }

    /// Removes the containers that were kept for a way back, and have the data.
    ///
    /// - Returns: false while the machine has yet to stop and remove one.
    private func removeEarlierContainers(_ deletion: DataDeletion, _ placement: Placement) async throws -> Bool {
        guard deletion.name.kind != .folder else { return true }
        var areGone = true
        for container in try await listStates() where container.incarnation < deletion.number {
            let isOwner = deletion.name == DataName(kind: .image, name: container.app)
            guard isOwner || container.data.contains(where: { data.ledger.covers($0, deletion) }) else { continue }
            let rests = !container.isAlive && placement.kept?.contains { $0.app == container.app } == true
            if container.isSetAside || rests {
                _ = try await remove(container.app, [container.id], gracefully: false, volumes: false)
            } else {
                areGone = false
            }
        }
        return areGone
    }
}
