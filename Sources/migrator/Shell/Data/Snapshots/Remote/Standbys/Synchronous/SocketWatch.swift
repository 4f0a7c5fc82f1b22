import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime

/// Tells the chain of a Unix socket through which an app with `poise.protect: always` answers programs of the host.
struct SocketWatch: Sendable {
    private static let interval = Duration.seconds(3)

    /// What was looked up in one container.
    private struct KnownPaths {
        /// Each path without its symbolic links.
        var real: [String: String] = [:]
        /// The files that the relative path of a socket may mean.
        var candidates: [String: [String]] = [:]
    }

    let data: DeviceData
    let placements: PlacementReader
    let receipts: ReceiptSender

    func run() async throws {
        var known: [String: KnownPaths] = [:]
        while true {
            try await waitForNextCheck(in: Self.interval)
            guard let placement = try? await placements.current() else { continue }
            let before = known
            known = [:]
            for placed in placement.apps where placed.node == placement.here && Self.isWatched(placed) {
                let app = placed.specification
                guard let container = try? await data.docker.container(ContainerNames.placed(app.name)) else {
                    continue
                }
                var paths = before[container.Id] ?? KnownPaths()
                if let socket = try? await unheldSocket(of: app, container, placement, &paths) {
                    receipts.send(
                        Receipt(app: app.name, incarnation: placed.incarnation, outcome: .unheldSocket, reason: socket))
                }
                known[container.Id] = paths
            }
        }
    }

    private static func isWatched(_ placed: PlacedApp) -> Bool {
        placed.specification.isSynchronous && placed.running && placed.move == nil && placed.unheldSocket == nil
            && placed.specification.volumes.contains { $0.kind == .bind && !$0.readOnly }
    }

    private func unheldSocket(
        of app: AppSpecification, _ container: DockerContainer, _ placement: Placement, _ paths: inout KnownPaths
    ) async throws -> String? {
        let listening = try sockets(ofProcess: container.State.Pid ?? 0).listening
        guard !listening.isEmpty else { return nil }
        func real(_ path: String) async throws -> String {
            if paths.real[path] == nil { paths.real[path] = try await data.docker.resolve(path, in: container.Id) }
            return paths.real[path] ?? path
        }
        var app = app
        for index in app.volumes.indices { app.volumes[index].target = try await real(app.volumes[index].target) }
        func files(of socket: String) async throws -> [String] {
            if socket.hasPrefix("/") {
                let folder = DataFolders.parent(socket)
                return [try await real(folder) + socket.dropFirst(folder.count)]
            }
            if paths.candidates[socket] == nil {
                paths.candidates[socket] = try await blocking { [app] in try socketFiles(namedLike: socket, of: app) }
            }
            return paths.candidates[socket] ?? []
        }
        let onHost = try sockets(ofProcess: 1).connected
        for socket in listening.sorted() {
            for file in try await files(of: socket) {
                if let found = placement.unheldSocket(file, of: app, hasClientOnHost: onHost.contains(socket)) {
                    return found
                }
            }
        }
        return nil
    }

    /// Searches the app's writable bind mounts, because its program may have changed its working directory since it
    /// made the socket.
    ///
    /// - Returns: paths in the container.
    private func socketFiles(namedLike socket: String, of app: AppSpecification) throws -> [String] {
        let name = socket.utf8.split(separator: UInt8(ascii: "/")).last.map { Array($0)[...] }
        var found: [String] = []
        for mount in app.volumes where mount.kind == .bind && !mount.readOnly {
            // A single file is no tree.
            guard let tree = try? FileTree(data.folders.host + data.folders.resolve(mount.source)) else { continue }
            try tree.list(isLive: true, withSockets: true) { path, status in
                guard status.kind == S_IFSOCK, path.names.last == name else { return }
                found.append("\(mount.target)\(path)".normalizedPath)
            }
        }
        return found
    }

    private func sockets(ofProcess id: Int) throws -> UnixSockets {
        let table = try DurableFile(path: "\(data.folders.host)/proc/\(id)/net/unix").read() ?? []
        return UnixSockets(String(decoding: table, as: UTF8.self))
    }
}
