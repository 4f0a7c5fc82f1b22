import Contracts
import Logging
import MigratorCore
import MigratorStorage
import Runtime

/// Keeps the ledger, and what the site knows of volumes without a name, up to date.
/// It also removes what the operator has deleted, and what was set aside a day ago.
struct LedgerKeeper: Sendable {
    let containers: ContainerOperations
    let placements: PlacementReader
    let receipts: ReceiptSender

    func run() async throws {
        do { try await runBlocking { [data = containers.data] in try data.removeEarlierScratchFolders() } } catch {
            Logger(label: "data").warning("the files of an interrupted copy are not removed: \(error)")
        }
        while true {
            guard let placement = try? await placements.current() else {
                try await Task.sleep(for: .seconds(1))
                continue
            }
            do {
                try await containers.performDeletions(placement)
                let all = Dictionary(grouping: try await containers.list(), by: \.app)
                for placed in placement.apps where placed.node == placement.here && placed.running {
                    try await track(placed, all[placed.specification.name] ?? [])
                }
                for name in containers.data.ledger.dataLeftByTakeovers(in: placement) {
                    try await containers.data.setAsideLeftover(name)
                }
                try await containers.data.removeExpired(at: MonotonicClock.nowMilliseconds())
            } catch let error where !(error is CancellationError) {
                Logger(label: "data").warning("the record of this device's data is not up to date: \(error)")
            }
            try await Task.sleep(for: .seconds(20))
        }
    }

    private func track(_ placed: PlacedApp, _ found: [AppContainer]) async throws {
        let (app, data) = (placed.specification.name, containers.data)
        let id = AppIncarnation(app: app, incarnation: placed.incarnation)
        // An app that is moving may have left already.
        guard placed.move == nil, let container = found.first(where: { $0.matches(id) }) else { return }
        try await containers.learnData(from: found)
        if container.state == .running { try await data.stampData(of: app) }
        try data.change { $0.arrivals.removeAll { $0.id.app == app && $0.id.incarnation <= id.incarnation } }
        guard placed.hasImageVolumes != true, container.state == .running, try await data.hasAnonymousData(app) else {
            return
        }
        receipts.send(Receipt(app: app, incarnation: id.incarnation, outcome: .running))
    }
}
