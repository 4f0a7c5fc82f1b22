import Contracts
import Runtime

/// The routes for what apps have written.
struct LogRoutes: Sendable {
    let device: DeviceLogs
    let placements: PlacementReader
    let planner: PlannerClient

    func add(to router: ServiceRouter, _ remoteRouter: ServiceRouter) {
        router.get("logs") { request, _ in
            let (apps, query) = (try Self.apps(request), try LogQuery(request))
            _ = try await placements.current()
            return .frames { writer in
                try await SiteLogs(device, placements, query) { try await writer.write($0) }.send(apps)
            }
        }
        router.get("apps/:app/logs") { request, context in
            try await text(of: try context.parameter("app"), try LogQuery(request))
        }
        remoteRouter.get("logs/sources") { request, _ in
            try Response.json(try await device.sources(of: try Self.apps(request)))
        }
        remoteRouter.get("logs/sources/:id") { request, context in
            let (id, query) = (try context.parameter("id"), try LogQuery(request))
            return .frames { writer in
                let reader = try await device.read(id, query)
                while let frames = try await reader.next() { try await writer.write(frames) }
            }
        }
    }

    private static func apps(_ request: Request) throws -> Set<String> {
        let apps = Set((request.text("apps") ?? "").split(separator: ",").map(String.init))
        guard (1...SiteLogs.appLimit).contains(apps.count), apps.allSatisfy(AppSpecification.isValid(name:)) else {
            throw Problem(400, "invalid-query", "name 1 to \(SiteLogs.appLimit) apps whose logs are read at once")
        }
        return apps
    }

    /// An app's output as plain text. A device that doesn't answer is named in a line in parentheses.
    private func text(of app: String, _ query: LogQuery) async throws -> Response {
        let placement = try await placements.current()
        if placement.node(of: app) == nil {
            guard AppSpecification.isValid(name: app), (try? await planner.specification(of: app)) != nil else {
                throw Problem(404, "unknown-app", "there is no app \(app.prefix(80)): `poise ps` lists the apps")
            }
        }
        return .stream(type: "text/plain; charset=utf-8") { response in
            let writer = FrameWriter(response)
            try await SiteLogs(device, placements, query) { frames in
                var text: [UInt8] = []
                for frame in frames {
                    if frame.kind == .output || frame.kind == .errorOutput { text += frame.logged.text }
                    if frame.kind == .missing { text += "(\(frame.text))\n".utf8 }
                }
                try await writer.write(bytes: text)
            }.send([app])
        }
    }
}
