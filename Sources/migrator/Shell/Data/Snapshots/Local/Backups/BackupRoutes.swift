import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime
import Transport

/// What commands ask of the repository. They have no network themselves.
struct BackupRoutes: Sendable {
    let repositories: BackupRepositories
    let images: ImageProvider
    let operatorGate: OperatorGate

    func add(to router: ServiceRouter, _ remoteRouter: ServiceRouter) {
        router.post("backups/repositories") { request, _ in
            let body = try await request.bytes(limit: 64 << 10)
            if try await operatorGate.forward(request, "/backups/repositories", body: body) == nil {
                try await open(request, body)
            }
            return Response.empty()
        }
        remoteRouter.post("backups/repositories") { request, _ in
            try await open(request, try await request.bytes(limit: 64 << 10))
            return Response.empty()
        }
        router.post("backups/entries") { request, _ in
            var restic = try await repositories.open(try await request.json(BackupQuery.self).target)
            restic.retries = 2
            return try Response.json(try await restic.entries())
        }
        router.post("backups/files") { request, _ in
            let query: BackupQuery = try await request.json()
            let dump = try await repositories.open(query.target).dump(query.entry ?? "", query.path ?? "")
            return .stream(type: "application/octet-stream") { writer in
                do {
                    for try await chunk in dump { try await writer.write(DataFrame(.archive, chunk).bytes) }
                    try await writer.write(DataFrame(.end).bytes)
                } catch { try await writer.write(DataFrame(.failure, Array("\(error)".utf8)).bytes) }
            }
        }
        router.post("backups/images") { request, _ in
            let query: BackupQuery = try await request.json()
            guard let app = query.app else { throw Problem(400, "invalid-json", "the query has no app") }
            try await AppBackups.loadImages(of: app, try await repositories.open(query.target), images)
            return Response.empty()
        }
        router.post("backups/originals") { request, _ in
            let devices: [PlacedNode] = try await request.json()
            return try Response.json(await running(among: Array(devices.prefix(Genesis.memberLimit))))
        }
    }

    /// The names of the devices that still have their key at their address. That they refuse a stranger proves it, too.
    private func running(among devices: [PlacedNode]) async -> [String] {
        await withTaskGroup(of: String?.self) { group in
            for device in devices {
                group.addTask {
                    do {
                        _ = try await images.client.send(
                            ClientRequest("GET", try device.migrator, "/health", timeout: .seconds(5)))
                    } catch HTTPClientError.broken {} catch { return nil }
                    return device.name
                }
            }
            return await group.reduce(into: [String]()) { if let name = $1 { $0.append(name) } }.sorted()
        }
    }

    /// Makes the repository, unless it exists.
    private func open(_ request: Request, _ body: [UInt8]) async throws {
        _ = try await operatorGate.check(request, action: "open-backups")
        let query = try JSON.decode(BackupQuery.self, from: body)
        let access = try await repositories.secrets.access(to: query.target)
        if access.repository.hasPrefix("/") {
            try repositories.checkNewPlace(access.repository)
            let parent = DataFolders.parent(access.repository)
            guard DataFolders.kind(at: try repositories.place(of: parent)) == S_IFDIR else {
                throw Problem(
                    409, "no-folder",
                    "\(query.target.device ?? "the device") has no folder \(parent): make it, or mount its disk")
            }
        }
        var restic = try await repositories.open(query.target)
        restic.retries = 1
        do { try await restic.run(["cat", "config", "--no-lock"]) } catch let problem as Problem
            where problem.code == "no-repository"
        {
            try await restic.run(["init"])
        } catch let problem as Problem where problem.code == "wrong-password" {
            throw Problem(
                409, problem.code,
                "\(query.target.name) has the backups of another cluster or program: choose another folder")
        }
    }
}

/// Lets the other devices reach a repository in a folder of this one, with the protocol of restic's REST server.
///
/// Their restic asks its own migrator, which knows this one by its key. They can add files and remove locks, but not
/// destroy a backup.
struct FolderRepository: Sendable {
    private static let kinds = ["data", "index", "keys", "locks", "snapshots"]
    /// Bytes of a file. restic writes about 16 MiB into one.
    private static let limit = 256 << 20

    let repositories: BackupRepositories
    let placements: PlacementReader
    let client: HTTPClient

    /// - Parameter place: see ``Chore/place``.
    static func route(to place: UInt8?) -> String { place == nil ? "repository" : "second-repository" }

    func add(to router: ServiceRouter, _ remoteRouter: ServiceRouter) {
        let forward: ServiceRouter.Handler = { request, _ in try await self.forward(request) }
        let answer: ServiceRouter.Handler = { request, context in
            try await self.answer(request, try context.parameter("kind"), try? context.parameter("name"))
        }
        for (router, handler) in [(router, forward), (remoteRouter, answer)] {
            router.get("repository/:kind", use: handler)
            router.get("repository/:kind/:name", use: handler)
            router.post("repository/:kind/:name", use: handler)
            router.delete("repository/:kind/:name", use: handler)
            router.get("second-repository/:kind", use: handler)
            router.get("second-repository/:kind/:name", use: handler)
            router.post("second-repository/:kind/:name", use: handler)
            router.delete("second-repository/:kind/:name", use: handler)
            router.get("former-repository/:place/:kind", use: handler)
            router.get("former-repository/:place/:kind/:name", use: handler)
            router.post("former-repository/:place/:kind/:name", use: handler)
            router.delete("former-repository/:place/:kind/:name", use: handler)
        }
    }

    private func target(of request: Request, _ placement: Placement) -> BackupTarget? {
        let words = request.path.split(separator: "/")
        guard words.first == "former-repository" else {
            return placement.chores?.target(at: words.first == Self.route(to: 1)[...] ? 1 : nil)
        }
        return UInt8(words[1]).flatMap { placement.formerTargets?.dropFirst(Int($0)).first }
    }

    private func forward(_ request: Request) async throws -> Response {
        let placement = try await placements.current()
        let device = target(of: request, placement)?.device
        guard let holder = placement.nodes.first(where: { $0.name == device }) else {
            throw Problem(404, "no-repository", "no member of the cluster has the backups in a folder")
        }
        let forwarded = ClientRequest(
            request.method == "HEAD" ? "GET" : request.method, try holder.migrator, request.target,
            headers: request.headers["Range"].map { [("Range", $0)] } ?? [], timeout: nil, stall: .seconds(120),
            responseLimit: Self.limit)
        let answer =
            request.method == "POST"
            ? try await client.upload(forwarded, from: request.body) : try await client.send(forwarded)
        return Response(status: answer.status, type: answer.headers["content-type"] ?? "text/plain", bytes: answer.body)
    }

    private func answer(_ request: Request, _ kind: String, _ name: String?) async throws -> Response {
        let placement = try await placements.current()
        guard let target = target(of: request, placement),
            placement.nodes.contains(where: { $0.id == placement.here && $0.name == target.device })
        else { throw Problem(503, "no-repository", "this device doesn't have the cluster's backups") }
        let root = try repositories.place(of: try await repositories.secrets.access(to: target).repository)
        // Without this, a disk that is not mounted would get files below its mount point.
        guard access("\(root)/config", F_OK) == 0, kind == "config" && name == nil || Self.kinds.contains(kind),
            name.map({ Digest(hex: $0) != nil }) != false
        else { throw Problem(404, "not-found", "the repository has no such file") }
        guard let name else {
            return kind == "config" ? try await read("\(root)/config", nil) : try list("\(root)/\(kind)")
        }
        let path = kind == "data" ? "\(root)/data/\(name.prefix(2))/\(name)" : "\(root)/\(kind)/\(name)"
        switch request.method {
        case "POST": try await write(request.body, to: path)
        case "DELETE":
            guard kind == "locks" else {
                throw Problem(403, "refused", "only the device with the backups removes some")
            }
            unlink(path)
        default: return try await read(path, request.headers["Range"])
        }
        return Response.empty(200)
    }

    private func list(_ folder: String) throws -> Response {
        struct Entry: Encodable { var name: String, size: Int64 }
        let folders = folder.hasSuffix("/data") ? Folder.names(folder).map { "\(folder)/\($0)" } : [folder]
        let entries = folders.flatMap { folder in
            Folder.names(folder).filter { Digest(hex: $0) != nil }.map {
                Entry(name: $0, size: Folder.size("\(folder)/\($0)"))
            }
        }
        return Response(type: "application/vnd.x.restic.rest.v2", bytes: try JSON.encode(entries))
    }

    /// - Parameter range: such as `bytes=0-99` or `bytes=100-`.
    private func read(_ path: String, _ range: String?) async throws -> Response {
        guard DataFolders.kind(at: path) == S_IFREG else {
            throw Problem(404, "not-found", "the repository has no such file")
        }
        let ends = (range ?? "").split { !$0.isNumber }.compactMap { Int64($0) }
        let (size, start) = (Folder.size(path), ends.first ?? 0)
        let end = ends.count == 2 ? min(size - 1, ends[1]) + 1 : size
        guard start <= end, end - start <= Self.limit else {
            throw Problem(416, "invalid-range", "the file has \(size) bytes")
        }
        let bytes = try await runBlocking {
            var bytes = [UInt8](repeating: 0, count: Int(end - start))
            let file = try OpenFile(open(path, O_RDONLY | O_CLOEXEC), path)
            let count = try bytes.withUnsafeMutableBytes { try file.read(into: $0, at: start) }
            bytes.removeLast(bytes.count - count)
            return bytes
        }
        return Response(status: range == nil ? 200 : 206, type: "application/octet-stream", bytes: bytes)
    }

    /// A file gets its name when it is whole and on the disk. One that exists stays as it is.
    private func write(_ body: RequestBody, to path: String) async throws {
        let (folder, partial) = (DataFolders.parent(path), "\(path)-tmp-\(Hex.encode(Entropy.bytes(4)))")
        defer { unlink(partial) }
        do {
            try Folder.make(folder)
            let file = try OpenFile(open(partial, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o400), partial)
            var size: Int64 = 0
            for try await chunk in body {
                guard size < Self.limit else {
                    throw Problem(413, "body-too-large", "restic writes no such large files")
                }
                try file.write(chunk, at: size)
                size += Int64(chunk.count)
            }
            try await runBlocking {
                try OpenFile(open(partial, O_RDONLY | O_CLOEXEC), partial).writeToDisk()
                guard access(path, F_OK) == 0 || rename(partial, path) == 0 else { throw FileError("write", path) }
                try OpenFile(open(folder, O_RDONLY | O_CLOEXEC), folder).writeToDisk()
            }
        } catch let error as FileError where error.isDiskFull {
            // restic sees the answer only when it has sent all.
            for try await _ in body {}
            throw Problem(507, "disk-full", "the disk of the backups is full")
        }
    }
}
