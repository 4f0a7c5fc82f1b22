import Contracts
import MigratorCore
import MigratorStorage
import Runtime

/// Tells the chain what decides whether an app may start elsewhere: that it waits for clients, and that it has a
/// database in its container.
struct ContainerWatch: Sendable {
    /// Milliseconds between two looks at an app. They grow with its age, because most programs do both at their start.
    private static let intervals: ClosedRange<Int64> = 1_000...60_000

    let data: DeviceData
    let placements: PlacementReader
    let receipts: ReceiptSender

    func run() async throws {
        var times: [AppIncarnation: (first: Int64, next: Int64)] = [:]
        while true {
            try await waitForNextCheck(in: .seconds(1))
            let before = times
            times = [:]
            for placed in (try? await placements.current())?.apps ?? [] where placed.awaitedFindings != nil {
                let id = AppIncarnation(app: placed.specification.name, incarnation: placed.incarnation)
                let start = MonotonicClock.nowMilliseconds()
                var own = before[id] ?? (start, start)
                if own.next <= start {
                    try? await look(at: id, for: placed.awaitedFindings ?? [])
                    let interval = min(
                        max((start - own.first) / 4, Self.intervals.lowerBound), Self.intervals.upperBound)
                    own.next = MonotonicClock.nowMilliseconds() + interval
                }
                times[id] = own
            }
        }
    }

    private func look(at id: AppIncarnation, for findings: [Receipt.Outcome]) async throws {
        guard let container = try await data.docker.container(ContainerNames.placed(id.app)), container.State.Running
        else { return }
        if findings.contains(.listening), try isListening(container) {
            receipts.send(Receipt(app: id.app, incarnation: id.incarnation, outcome: .listening))
        }
        if findings.contains(.layerDatabase), let path = try await data.databases(inLayerOf: container).first {
            let reason = String(path.prefix(Receipt.textLimit / 4))
            receipts.send(Receipt(app: id.app, incarnation: id.incarnation, outcome: .layerDatabase, reason: reason))
        }
    }

    private func isListening(_ container: DockerContainer) throws -> Bool {
        try ["tcp", "tcp6", "udp", "udp6"].contains { name in
            let table = try DurableFile(path: "\(data.folders.host)/proc/\(container.State.Pid ?? 0)/net/\(name)")
                .read()
            return String(decoding: table ?? [], as: UTF8.self).split(separator: "\n").contains {
                ListeningSocket(line: String($0))?.servesOthers == true
            }
        }
    }
}

extension DeviceData {
    /// Caches and temporary files are no loss.
    private static let disposableFolders: Set<Substring> = ["tmp", "run", "cache", ".cache", "rpm"]

    /// The paths of well-known databases that no mount keeps, sorted.
    func databases(inLayerOf container: DockerContainer) async throws -> [String] {
        let layer = try await docker.writableLayer(of: container)
        let found = try await runBlocking { try DatabaseFiles.find(in: layer) }
            .filter { Self.disposableFolders.isDisjoint(with: $0.split(separator: "/").dropLast()) }
        let mounted = found.isEmpty ? [] : try await singleFiles(of: container)?.mounts.map(\.path) ?? []
        return found.filter { !mounted.contains($0) }
    }
}
