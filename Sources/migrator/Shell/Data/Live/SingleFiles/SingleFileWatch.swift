import Contracts
import Logging
import MigratorCore
import MigratorStorage
import Runtime

/// Notices when a running app first changes a single file, and tells the chain that it has data now.
struct SingleFileWatch {
    private static let interval = Duration.seconds(1)
    /// Stopped containers are looked at after so many intervals.
    private static let stoppedRounds = 30

    private let containers: ContainerOperations
    private let placements: PlacementReader
    private let receipts: ReceiptSender
    /// With these, a look needs no request to Docker.
    private var known: [AppIncarnation: SingleFileLinks] = [:]
    private let log = Logger(label: "data")

    private var data: DeviceData { containers.data }

    init(_ containers: ContainerOperations, _ placements: PlacementReader, _ receipts: ReceiptSender) {
        self.containers = containers
        self.placements = placements
        self.receipts = receipts
    }

    mutating func run() async throws {
        for round in 0... {
            try await Task.sleep(for: Self.interval)
            let apps = await watchedApps()
            known = known.filter { apps[$0.key] != nil }
            for (id, placed) in apps {
                do { try await look(at: placed, id) } catch {
                    known[id] = nil
                    guard round.isMultiple(of: Self.stoppedRounds) else { continue }
                    log.warning("the single files of \(id.app) are not in their volume: \(error)")
                }
            }
            guard round.isMultiple(of: Self.stoppedRounds) else { continue }
            try? await reportStoppedApps()
            try? await reportAbandonedFiles()
        }
    }

    /// A move brings the volume up to date by itself.
    private func watchedApps() async -> [AppIncarnation: PlacedApp] {
        guard let placement = try? await placements.current() else { return [:] }
        let running = placement.apps.filter { $0.node == placement.here && $0.running && $0.move == nil }
        return running.filter { data.mountsSingleFiles($0.specification) }.reduce(into: [:]) {
            $0[AppIncarnation(app: $1.specification.name, incarnation: $1.incarnation)] = $1
        }
    }

    private mutating func look(at placed: PlacedApp, _ id: AppIncarnation) async throws {
        if known[id]?.isHolder() != true { known[id] = try await links(ofRunning: id) }
        guard let links = known[id] else { return }
        let isRecorded = placed.hasImageVolumes == true
        if links.isData {
            try await runBlocking { if try links.isOutdated() { try links.refresh() } }
        } else {
            guard try await runBlocking({ try isRecorded || links.hasChanges() }) else { return }
            try await data.collectSingleFiles(of: id.app, isForced: true)
            known[id] = nil
        }
        if !isRecorded { receipts.send(Receipt(app: id.app, incarnation: id.incarnation, outcome: .running)) }
    }

    /// An earlier release may have started the container, and has then not noted it as the holder.
    private func links(ofRunning id: AppIncarnation) async throws -> SingleFileLinks? {
        let all = try await containers.listStates(of: id.app)
        guard let found = all.first(where: { $0.matches(id) && $0.state == .running && !$0.isOnTrial }),
            let container = try await containers.docker.container(found.id), container.State.Running,
            await watchedApps()[id] != nil
        else { return nil }
        try data.setFilesHolder(.container(found.id), of: id.app)
        try await data.collectSingleFiles(of: id.app)
        return try await data.singleFiles(of: container)
    }

    /// This device may have failed before the chain heard of an app's first change. Then the app has not waited for it.
    private func reportAbandonedFiles() async throws {
        let placement = try await placements.current()
        for placed in placement.apps where ![placement.here, .zero].contains(placed.node) && placed.move == nil {
            let app = placed.specification
            guard !app.singleFiles.isEmpty, app.data.isEmpty, app.recovery != .fresh, app.protection == nil,
                data.ledger.containers[app.name] != nil, data.ledger.notices?[app.name] == nil,
                try await containers.listStates(of: app.name).contains(where: {
                    $0.isSetAside && data.ledger.holdsFiles($0.id, of: app.name)
                }),
                try await data.hasSingleFiles(app.name)
            else { continue }
            let here = placement.nodes.first { $0.id == placement.here }?.name ?? ""
            try data.notify(
                about: app.name,
                "\(app.name) has gone on elsewhere without its last changes to single files on this device. "
                    + "To go back to them: poise volumes bring-back \(app.name) --on \(here)")
        }
    }

    /// Those that have stopped under an earlier release, or in a cluster that still had one.
    private func reportStoppedApps() async throws {
        let placement = try await placements.current()
        for kept in placement.kept ?? [] where kept.node == placement.here {
            guard try await data.hasSingleFiles(kept.app) else { continue }
            receipts.send(Receipt(app: kept.app, incarnation: kept.incarnation, outcome: .condition))
        }
    }
}
