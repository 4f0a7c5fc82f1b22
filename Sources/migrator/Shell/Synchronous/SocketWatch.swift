import Contracts
import MigratorCore
import Runtime

/// Tells the chain of a Unix socket through which an app with `poise.protect: always` answers programs of the host.
struct SocketWatch: Sendable {
    private static let interval = Duration.seconds(3)

    let data: DeviceData
    let placements: PlacementReader
    let receipts: ReceiptSender

    func run() async throws {
        // By container: the paths that it has without symbolic links.
        var resolved: [String: [String: String]] = [:]
        while true {
            try await waitForNextCheck(in: Self.interval)
            guard let placement = try? await placements.current() else { continue }
            let known = resolved
            resolved = [:]
            for placed in placement.apps where placed.node == placement.here && Self.isWatched(placed) {
                let app = placed.specification
                guard let container = try? await data.docker.container(ContainerNames.placed(app.name)) else {
                    continue
                }
                var paths = known[container.Id] ?? [:]
                if let socket = try? await unheldSocket(of: app, container, placement, &paths) {
                    receipts.send(
                        Receipt(app: app.name, incarnation: placed.incarnation, outcome: .unheldSocket, reason: socket))
                }
                resolved[container.Id] = paths
            }
        }
    }

    private static func isWatched(_ placed: PlacedApp) -> Bool {
        placed.specification.isSynchronous && placed.running && placed.move == nil && placed.unheldSocket == nil
            && placed.specification.volumes.contains { $0.kind == .bind && !$0.readOnly }
    }

    private func unheldSocket(
        of app: AppSpecification, _ container: DockerContainer, _ placement: Placement, _ paths: inout [String: String]
    ) async throws -> String? {
        let listening = try sockets(ofProcess: container.State.Pid ?? 0).listening
        guard !listening.isEmpty else { return nil }
        func real(_ path: String) async throws -> String {
            if paths[path] == nil { paths[path] = try await data.docker.resolve(path, in: container.Id) }
            return paths[path] ?? path
        }
        var app = app
        for index in app.volumes.indices { app.volumes[index].target = try await real(app.volumes[index].target) }
        let onHost = try sockets(ofProcess: 1).connected
        for path in listening.sorted() {
            let folder = DataFolders.parent(path)
            let socket = try await real(folder) + path.dropFirst(folder.count)
            if let found = placement.unheldSocket(socket, of: app, hasClientOnHost: onHost.contains(path)) {
                return found
            }
        }
        return nil
    }

    private func sockets(ofProcess id: Int) throws -> UnixSockets {
        let table = try DurableFile(path: "\(data.folders.host)/proc/\(id)/net/unix").read() ?? []
        return UnixSockets(String(decoding: table, as: UTF8.self))
    }
}
