import Contracts
import MigratorCore
import Runtime

/// Finds the way from this device to a repository.
struct BackupRepositories: Sendable {
    let secrets: SiteSecretStore
    let folders: DataFolders
    let placements: PlacementReader
    /// The path of migrator's own socket, which forwards to a repository in a folder of another device.
    let socket: String
    let key: PublicKey
    let dockerRoot: String
    let stateDirectory: String

    func open(_ target: BackupTarget) async throws -> Restic {
        var access = try await secrets.access(to: target)
        let placement = try await placements.current()
        if access.repository.hasPrefix("/") {
            let isHere = target.device.map { name in
                placement.nodes.contains { $0.id == placement.here && $0.name == name }
            }
            let former = placement.formerTargets?.firstIndex { $0.name == target.name }.map {
                "former-repository/\($0)"
            }
            let route =
                former ?? FolderRepository.route(to: placement.chores?.secondTarget?.name == target.name ? 1 : nil)
            access.repository =
                isHere == false ? "rest:http+unix://\(socket):/\(route)/" : try place(of: access.repository)
        }
        return try Restic(target, access, key: key, dockerRoot: dockerRoot, stateDirectory: stateDirectory)
    }

    /// Where migrator finds a path of the device.
    ///
    /// - Throws: also if its disk is not mounted, so that no backup goes to the folder beneath.
    func place(of path: String) throws -> String {
        let real = try folders.resolve(path)
        guard let point = try folders.missingDisk(of: real) else { return folders.host + real }
        throw Problem(
            409, ContainerRuntime.missingDisk,
            "nothing is mounted at \(point), though /etc/fstab says so: connect the disk for the backups, and mount it")
    }

    /// - Throws: if an app's move, restore or backup could take the repository along.
    func checkNewPlace(_ path: String) throws {
        let real = try folders.resolve(path)
        guard let root = folders.root(of: real) ?? (DataName.isBelow(real, dockerRoot) ? dockerRoot : nil) else {
            return
        }
        throw Problem(
            409, "inside-data",
            "\(path) is below \(root), where Poise moves, restores and saves the data of apps: choose another folder")
    }
}
