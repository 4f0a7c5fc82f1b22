import Contracts
import MigratorCore
import MigratorStorage
import Runtime

/// Puts the data of a restore, a rollback or a transfer in place, when the chain asks for it.
extension DataAccess {
    /// How long an exchange waits for containers. An app may take an hour to stop.
    private static let stopTimeout = Duration.seconds(3_720)

    /// Carries out a prepared exchange as soon as its apps have stopped.
    func exchange(_ id: UInt64, rollback: DataRollback? = nil, isWanted: @Sendable () -> Bool) async throws {
        guard let placement = try? await placements.current() else {
            throw Problem(503, "unfinished", "planner has not sent a placement yet")
        }
        if let rollback, try await !exchanges.isPrepared(id) {
            try await exchanges.prepare(try await exchange(for: rollback), as: id)
        }
        try await exchanges.perform(id, placement) { parts in
            try await waitUntilUnused(parts, by: rollback?.steps.map(\.app) ?? [], isWanted: isWanted)
        }
    }

    /// - Parameter apps: see ``checkStopped(usersOf:and:)``.
    func waitUntilUnused(_ parts: [DataPart], by apps: [String], isWanted: () -> Bool) async throws {
        let end = ContinuousClock.now + Self.stopTimeout
        while isWanted() {
            do {
                try await containers.completeDeletions(of: parts.map(\.name), try await placements.current())
                try await checkStopped(usersOf: parts, and: apps)
                try await checkUnused(parts)
                if isWanted() { return }
            } catch let problem as Problem where problem.code == "busy" && .now < end {
                try await Task.sleep(for: .milliseconds(250))
            }
        }
        throw Problem(409, "cancelled", "the cluster no longer waits for it")
    }

    /// A container that has crashed may be about to start again, so it must be gone unless the site keeps it stopped.
    ///
    /// - Parameter apps: further ones, which must not reach the data of other devices any more.
    private func checkStopped(usersOf parts: [DataPart], and apps: [String]) async throws {
        let names = try parts.compactMap(local)
        let kept = try await placements.current().kept ?? []
        for container in try await containers.listStates() where !container.isSetAside {
            let isKept = kept.contains { $0.app == container.app && $0.incarnation == container.incarnation }
            let isUser =
                apps.contains(container.app) || container.data.contains { used in names.contains { $0.contains(used) } }
            guard isUser, container.isAlive || !isKept else { continue }
            throw Problem(409, "busy", "\(container.app) has not stopped yet")
        }
        // Journals are paired with their files before these are replaced.
        for app in kept.map(\.app)
        where data.ledger.containers[app]?.mounts.contains(where: { names.contains($0.data) }) == true {
            try await data.collectSingleFiles(of: app)
        }
    }

    private func exchange(for rollback: DataRollback) async throws -> PreparedExchange {
        var exchange = PreparedExchange()
        exchange.time = rollback.number
        exchange.isRollback = true
        for step in rollback.steps {
            let id = AppIncarnation(app: step.app, incarnation: step.state ?? 0)
            let kept = data.setAsideData.filter { $0.cause == .updated && $0.id == id }
            let isWhole = kept.count == data.ledger.earlierStates(of: step.app).count { $0.id == id }
            guard isWhole, !kept.isEmpty || step.state == nil || rollback.isAutomatic else {
                throw Problem(404, "unknown-data", "the earlier data of \(step.app) is not on the device any more")
            }
            try await data.reportChangedFiles(of: kept, app: step.app)
            for entry in kept where !exchange.steps.contains(where: { $0.name.overlaps(entry.name) }) {
                exchange.steps.append(
                    .init(part: part(entry), name: entry.name, app: step.app, source: entry.place, entry: entry))
            }
            exchange.files[step.app] = step.files.flatMap {
                containers.restoredFiles.earlierFolder(of: AppIncarnation(app: step.app, incarnation: $0))
            }
            if let incarnation = step.files, !exchange.steps.contains(where: { $0.name == .singleFiles(of: step.app) })
            {
                try await addSingleFiles(of: step, from: incarnation, to: &exchange)
            }
        }
        return exchange
    }

    /// The chain knows no earlier state of files that only the later version has changed. They go back to what was
    /// shipped, and a second rollback finds the present ones by their incarnation.
    private func addSingleFiles(
        of rollback: DataRollback.Step, from incarnation: UInt64, to exchange: inout PreparedExchange
    ) async throws {
        let app = rollback.app
        let name = DataName.singleFiles(of: app)
        let kept = data.setAsideData.first {
            $0.name == name && $0.cause == .updated && $0.id.incarnation == incarnation
        }
        guard try await data.hasSingleFiles(app) || kept != nil else { return }
        var step = PreparedExchange.Step(
            part: DataPart(singleFilesOf: app), name: name, app: app, source: kept?.place ?? "", entry: kept)
        if rollback.state == nil { step.keptAs = data.ledger.containers[app]?.incarnation }
        if kept == nil {
            let scratch = try await data.scratchFolder(for: name)
            exchange.folders.append(scratch)
            step.source = "\(scratch)/empty"
            try Folder.make(step.source, mode: 0o755)
        }
        exchange.steps.append(step)
    }
}
