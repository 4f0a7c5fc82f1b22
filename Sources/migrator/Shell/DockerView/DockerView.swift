import Contracts
import Glibc
import MigratorCore
import Runtime
import Transport

/// Answers as Docker's socket does, with the apps of all devices: for proxies, start pages and log viewers. It changes
/// nothing, and tells no app's environment.
struct DockerView: Sendable {
    /// The runtime mounts the folder, and links the socket to where the app expects it. So the app also finds that of
    /// migrator's next process.
    static let folder = "\(ContainerRuntime.folder)/docker-view"
    static let socket = "\(folder)/docker.sock"
    private static let version = "1.44"
    private static let network = ["Name": ShownApp.network, "Id": ShownApp.network, "Driver": "bridge"]

    let apps: ShownApps
    let logs: DeviceLogs

    func run() async throws {
        let router = ServiceRouter(metrics: Metrics())
        for method in ["GET", "POST", "PUT", "DELETE"] {
            router.on("**", method: method) { request, _ in
                var response = try await answer(request)
                (response.headers["Api-Version"], response.headers["Ostype"]) = (Self.version, "linux")
                return response
            }
        }
        guard mkdir(Self.folder, 0o755) == 0 || errno == EEXIST else {
            // No app can run where the runtime's folder is missing.
            while true { try await Task.sleep(for: .seconds(86_400)) }
        }
        try await OpenSocketServer(router: router, path: Self.socket).run()
    }

    private func answer(_ request: Request) async throws -> Response {
        let parts = request.path.split(separator: "/").drop { $0.hasPrefix("v1.") }.map(String.init)
        let path = ["GET", "HEAD"].contains(request.method) ? parts : []
        switch path {
        case ["_ping"]: return Response(type: "text/plain", bytes: Array("OK".utf8))
        case ["version"]:
            return try .json(["Version": "25.0.0", "ApiVersion": Self.version, "MinAPIVersion": "1.24", "Os": "linux"])
        case ["info"]: return try .json(["ID": logs.site, "Name": logs.site, "OSType": "linux"])
        case ["networks"]: return try .json([Self.network])
        case ["networks", ShownApp.network]: return try .json(Self.network)
        case ["events"]: return .stream(type: "application/json") { try await sendEvents(to: $0) }
        case ["containers", "json"]:
            let listed = try await apps.all().filter { $0.isRunning || request.isOn("all") }
            return try .json(await apps.withContainers(listed).map(\.summary))
        case _ where path.count == 3 && path[0] == "containers" && ["json", "logs", "stats"].contains(path[2]):
            guard let app = try await apps.find(path[1]) else {
                return try .json(["message": "No such container: \(path[1].prefix(80))"], status: 404)
            }
            return switch path[2] {
            case "logs": log(of: app, request)
            case "stats": try await statistics(of: app, request)
            default: try .json(await apps.withDetails(app).details)
            }
        default:
            let message =
                "Poise only shows the cluster's apps here. "
                + "For Docker's own socket give the app the label poise.docker: device"
            return try .json(["message": message], status: 403)
        }
    }

    private func sendEvents(to writer: any ResponseWriter) async throws {
        var before = try await apps.all()
        while true {
            try await Task.sleep(for: .milliseconds(500))
            let now = try await apps.all()
            for event in ShownApp.events(from: before, to: now, at: WallClock.nowMilliseconds()) {
                try await writer.write(try JSON.encode(event) + [0x0A])
            }
            before = now
        }
    }

    /// The lines of all containers that the app has had, on all devices.
    private func log(of app: ShownApp, _ request: Request) -> Response {
        func time(_ name: String) -> Int64? { (try? LogQuery.time(name, in: request)).flatMap { $0 > 0 ? $0 : nil } }
        let query = LogQuery(
            follows: request.isOn("follow"), tail: try? request.integer("tail", in: LogQuery.tails),
            since: time("since") ?? 0, until: time("until") ?? .max)
        let kinds: [OutputFrame.Kind] =
            (request.isOn("stdout") ? [.output] : []) + (request.isOn("stderr") ? [.errorOutput] : [])
        let hasTimes = request.isOn("timestamps")
        return .stream(type: OutputFrame.mediaType) { response in
            let writer = FrameWriter(response)
            try await SiteLogs(logs, apps.placements, query) { frames in
                let lines = frames.filter { kinds.contains($0.kind) }
                try await writer.write(hasTimes ? lines : lines.map { OutputFrame($0.kind, Array($0.logged.text)) })
            }.send([app.name])
        }
    }

    /// A stream goes on after a move, and ends with the app's removal.
    private func statistics(of app: ShownApp, _ request: Request) async throws -> Response {
        guard request.text("stream") == nil || request.isOn("stream") else {
            return try .json(try await apps.statistics(of: app))
        }
        return .stream(type: "application/json") { writer in
            while let current = try await apps.find(app.name) {
                let next = ContinuousClock.now + .seconds(1)
                if let measured = try? await apps.statistics(of: current) {
                    try await writer.write(try JSON.encode(measured) + [0x0A])
                }
                try await Task.sleep(until: next)
            }
        }
    }
}

extension Request {
    /// A switch in the query, as Docker reads it.
    fileprivate func isOn(_ name: String) -> Bool {
        !["", "0", "no", "false", "none"].contains(text(name)?.lowercased() ?? "")
    }
}
