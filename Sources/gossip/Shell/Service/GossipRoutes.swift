import Contracts
import GossipCore
import Runtime

/// The routes on the Unix socket, for the device's own services.
struct GossipRoutes {
    /// Bytes of JSON with the largest payload in base 64.
    private static let publicationLimit = 2 << 20
    /// Bytes of JSON with the longest VRF input in base 64.
    private static let vrfLimit = 4 << 10
    /// Bytes of JSON with the keys of the most members, and as many former ones.
    private static let accessLimit = 4 << 20

    let service: GossipService

    func add(to router: ServiceRouter) {
        router.get("node") { [service] _, _ -> Response in try .json(await service.view { machine, _ in machine.info })
        }
        router.get("peers") { [service] _, _ -> Response in try .json(await service.view { $0.peerStates(now: $1) }) }
        router.get("scores") { [service] _, _ -> Response in try .json(await service.view { $0.scores(now: $1) }) }
        router.get("heartbeats") { [service] _, context in
            Response.ndjson(service.heartbeats.values(), context: context)
        }
        router.post("messages") { [service] request, _ -> Response in
            let publication = try await request.json(PublishRequest.self, limit: Self.publicationLimit)
            guard case .published(let message) = try await service.reply({ .publish($0, publication) }) else {
                throw Self.unexpected
            }
            return try .json(message)
        }
        router.post("sign") { [service] request, _ -> Response in
            let what = try await request.json(SigningRequest.self, limit: Self.publicationLimit)
            guard case .signed(let response) = try await service.reply({ .sign($0, what) }) else {
                throw Self.unexpected
            }
            return try .json(response)
        }
        router.post("vrf") { [service] request, _ -> Response in
            let what = try await request.json(VRFRequest.self, limit: Self.vrfLimit)
            guard case .drawn(let response) = try await service.reply({ .draw($0, what) }) else {
                throw Self.unexpected
            }
            return try .json(response)
        }
        router.put("access") { [service] request, _ -> Response in
            let access: SiteAccess = try await request.json(limit: Self.accessLimit)
            try Self.check(formats: access.newestFormat, access.format)
            if let quiet = access.quiet, !(3_000...3_600_000).contains(quiet.absentAfter) {
                throw Problem(400, "invalid-json", "quiet.absentAfter is a number from 3000 to 3600000")
            }
            try await blocking { try service.replaceAccess(by: access) }
            return .empty()
        }
        router.post("rotation") { [service] _, _ -> Response in
            try .json(NewKey(try await blocking { try service.newKey() }))
        }
        router.put("phase") { [service] request, _ -> Response in
            let body: PhaseRequest = try await request.json()
            service.loop.post(.phase(body.phase))
            return .empty()
        }
        router.post("key-claim") { [service] _, _ -> Response in
            _ = try await service.reply { .claimKey($0) }
            return .empty()
        }
        router.put("migrator") { [service] request, _ -> Response in
            let migrator: MigratorKey = try await request.json()
            try Self.check(formats: migrator.newestFormat)
            if await service.view({ machine, _ in machine.hasDiskFailed }) { throw GossipMachine.diskBusy }
            try await blocking { try service.setMigrator(migrator) }
            return .empty()
        }
        router.get("messages") { [service] request, context -> Response in
            let kinds = try Self.kinds(request.text("kinds"))
            let stream = await service.messages(after: request.text("cursor"), kinds: kinds)
            return .ndjson(stream, context: context)
        }
    }

    static let unexpected = Problem(500, "internal-error", "gossip sent an unexpected reply")

    private static func check(formats: UInt32?...) throws {
        if formats.contains(0) { throw Problem(400, "invalid-json", "a format is a number from 1") }
    }

    /// The kinds in a query; all if it names none.
    private static func kinds(_ text: String?) throws -> Set<MessageKind> {
        guard let text, !text.isEmpty else { return Set(MessageKind.allCases) }
        var kinds: Set<MessageKind> = []
        for name in text.split(separator: ",") {
            guard let kind = MessageKind(name: String(name)) else {
                let all = MessageKind.allCases.map(\.name).joined(separator: ", ")
                throw Problem(400, "unknown-kind", "\"\(name)\" is not a kind of message; allowed are: \(all)")
            }
            kinds.insert(kind)
        }
        return kinds
    }
}
