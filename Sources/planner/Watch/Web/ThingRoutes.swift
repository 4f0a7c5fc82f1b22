import Contracts
import Identity
import PlannerCore
import Runtime
import Transport

/// Devices and apps as the Web of Things describes them: a W3C Thing Description 1.1 for each, and a directory of all.
struct ThingRoutes: Sendable {
    let service: any LocalSite
    let access: ViewerAccess
    let history: HistoryStore
    let orders: AutomationOrders
    /// Known only to this device, for tickets.
    let secret: Digest

    func add(to router: ServiceRouter) {
        router.get(".well-known/wot") { request, _ in try await thing(request) { $0.directory } }
        router.get("things") { request, _ in
            Response(
                type: "application/ld+json", bytes: try JSON.encode(try await things(request).all))
        }
        router.get("things/:id") { request, context in
            let id = try context.parameter("id")
            return try await thing(request) { $0.thing(id) }
        }
        router.get("things/:id/properties/:name") { request, context in
            let (id, name) = (try context.parameter("id"), try context.parameter("name"))
            return try await value(request) { $0.value(of: name, in: id) }
        }
        router.post("things/:id/actions/:name") { request, context in
            let (id, name) = (try context.parameter("id"), try context.parameter("name"))
            guard let action = try await things(request).action(name, of: id) else {
                throw Problem(404, "unknown-action", "there is no such thing or action")
            }
            try await orders.give(action)
            // Some clients read the answer as JSON, also if the description promises none.
            return try Response.json([String: String]())
        }
        router.get("things/:id/events/happened") { request, context in
            let id = try context.parameter("id")
            let given = request.text("ticket")
            let viewer =
                given == nil
                ? try await access.check(request) : try await access.viewer { ticket(id, for: $0) == given }
            guard let subject = try await things(request, for: viewer).name(of: id) else {
                throw Problem(404, "unknown-thing", "there is no such thing")
            }
            return events(of: subject, for: viewer, field: given == nil ? "event: happened\n" : "")
        }
    }

    /// Stands for a viewer's token in the address of one thing's events, because an `EventSource`, such as that of node-wot, sends no headers.
    private func ticket(_ thing: String, for viewer: Digest) -> String {
        "\(Digest(of: secret.bytes + viewer.bytes + Array(thing.utf8), domain: "poise/ticket/1"))"
    }

    /// What happens from now on, as server-sent events, as long as the viewer is let in.
    ///
    /// - Parameter field: gives the events a name. node-wot hears only those without one.
    private func events(of subject: String, for viewer: Digest, field: String) -> Response {
        .stream(type: "text/event-stream") { [history, access] writer in
            var (last, silence) = (history.lastEvent, 0)
            // The client learns that it has been heard.
            try await writer.write(Array(":\n\n".utf8))
            while true {
                try await Task.sleep(for: .seconds(1))
                guard (try? await access.viewer { $0 == viewer }) != nil else { return }
                let new = history.events(of: subject, after: last)
                last = new.last?.time ?? last
                silence = new.isEmpty ? silence + 1 : 0
                let text = try new.map {
                    "\(field)data: \(String(decoding: try JSON.encode($0), as: UTF8.self))\n\n"
                }
                if !new.isEmpty { try await writer.write(Array(text.joined().utf8)) }
                // A comment, by which both ends notice a lost connection.
                if silence > 0, silence.isMultiple(of: 15) { try await writer.write(Array(":\n\n".utf8)) }
            }
        }
    }

    /// - Throws: `Problem` 401 unless the request has the secret of a viewer.
    private func things(_ request: Request) async throws -> Things {
        try await things(request, for: try await access.check(request))
    }

    private func things(_ request: Request, for viewer: Digest) async throws -> Things {
        let host = request.headers["Host"] ?? ""
        let isAddress =
            !host.isEmpty && host.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || ".:-[]_".contains($0)) }
        return Things(
            now: try await service.snapshot(), site: service.siteName,
            base: "https://\(isAddress ? host : service.deviceName)/", ticket: { ticket($0, for: viewer) })
    }

    private func thing(_ request: Request, _ find: (Things) -> Document?) async throws -> Response {
        guard let found = find(try await things(request)) else {
            throw Problem(404, "unknown-thing", "there is no such thing")
        }
        return try Self.response(found)
    }

    private func value(_ request: Request, _ find: (Things) -> Document?) async throws -> Response {
        guard let found = find(try await things(request)) else {
            throw Problem(404, "unknown-property", "there is no such thing or property")
        }
        return try Response.json(found)
    }

    private static func response(_ document: Document) throws -> Response {
        Response(type: "application/td+json", bytes: try JSON.encode(document))
    }
}
