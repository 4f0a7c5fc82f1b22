import Contracts
import GossipCore
import Runtime

/// The routes on the TCP port, for other devices: the node API of the paper's section 6.1, and messages. Guests may only use
/// `/node` and `/link`.
struct PeerRoutes {
    private static let messageLimit = 2 << 20

    let service: GossipService

    func add(to router: ServiceRouter) {
        router.get("node") { [service] request, context -> Response in
            let caller = try Self.client(of: context)
            if let address = request.headers[PeerClient.addressHeader] {
                service.loop.post(.called(by: caller, address: address))
            }
            return try .json(await service.view { $0.info(for: caller, now: $1) })
        }
        router.get("peers") { [self] _, context -> Response in
            try requireMember(context)
            return try .json(await service.view { $0.peerStates(now: $1) })
        }
        router.get("shared") { [self] _, context -> Response in
            try requireMember(context)
            return try .json(await service.view { $0.nodeStates(now: $1) })
        }
        router.get("shared/:node") { [self] _, context -> Response in
            try requireMember(context)
            return try .json(await state(of: context))
        }
        router.put("shared/:node") { [self] request, context -> Response in
            try await change(.replace, request, context)
        }
        router.post("shared/:node") { [self] request, context -> Response in
            try await change(.introduce(address: nil), request, context)
        }
        router.delete("shared/:node") { [self] request, context -> Response in
            try await change(.leave, request, context)
        }
        router.post("link") { [self] request, context in link(request.body, with: try Self.client(of: context)) }
    }

    private static func client(of context: ServiceContext) throws -> NodeID {
        guard let key = context.client else { throw Problem(403, "unknown-client", "the client has proven no key") }
        return NodeID(unchecked: key.bytes)
    }

    private func requireMember(_ context: ServiceContext) throws {
        guard service.access.level(of: try Self.client(of: context)) == .member else {
            throw Problem(403, "not-a-member", "only members of the cluster may ask for this")
        }
    }

    /// Replies to each request of a peer when it arrives. The connection stays open for as long as the peer wants.
    private func link(_ requests: RequestBody, with peer: NodeID) -> Response {
        .stream(type: "application/octet-stream") { writer in
            var frames = FrameReader(limit: GossipLimits.requestBytes)
            for try await bytes in requests {
                frames.append(bytes)
                var replies: [UInt8] = []
                while let frame = try frames.next() {
                    if let reply = await reply(to: frame, of: peer) { replies += FrameReader.frame(reply) }
                }
                if !replies.isEmpty { try await writer.write(replies) }
            }
        }
    }

    private func reply(to frame: [UInt8], of peer: NodeID) async -> PeerReply? {
        do {
            // A member may have been dismissed since the connection was opened.
            guard let level = service.access.level(of: peer) else {
                return .refused(reason: "\(peer.short) is not a member any more")
            }
            switch try PeerRequest(encoded: frame) {
            case .deliver(let batch):
                try await receive(batch, from: peer, level)
                return .delivered
            case .need(let question):
                guard question.from == peer else { throw Self.anotherSender }
                guard case .needed(let needed) = try await service.reply({ .asked($0, question) }) else {
                    throw GossipRoutes.unexpected
                }
                return .needed(needed)
            case .notify(let batch):
                try await receive(batch, from: peer, level)
                return nil
            case .peers:
                // After some refusals the peer looks for this key at another address.
                let hints = await service.view { $0.isHeld ? nil : $0.peerStates(now: $1).map(\.hint) }
                guard let hints else { throw GossipMachine.held }
                return .peers(hints)
            }
        } catch {
            if error is ByteCodingError { service.metrics.count(.dropped(.malformed), 1) }
            return .refused(reason: "\(error)")
        }
    }

    private static let anotherSender = Problem(403, "another-sender", "the request names another node as its sender")

    private func receive(_ batch: Batch, from peer: NodeID, _ level: AccessList.Level) async throws {
        guard batch.from == peer else { throw Self.anotherSender }
        let accepted = service.access.filter(batch, from: peer, level)
        _ = try await service.reply { .received($0, accepted) }
    }

    private func state(of context: ServiceContext) async throws -> NodeState {
        let text = try context.parameter("node")
        let states = await service.view { $0.nodeStates(now: $1) }
        guard let state = states.first(where: { $0.id.description == text || $0.report.name == text }) else {
            throw Problem(
                404, "unknown-node", "there is no report of a node \"\(text.prefix(80))\"; GET /shared lists all nodes")
        }
        return state
    }

    private func change(
        _ verb: NodeChange.Verb, _ request: Request, _ context: ServiceContext
    ) async throws -> Response {
        try requireMember(context)
        let text = try context.parameter("node")
        guard let node = NodeID(hex: text) else {
            throw Problem(400, "invalid-node", "\"\(text.prefix(80))\" is not a node ID: write 64 hex digits")
        }
        let message = try await request.json(SignedMessage.self, limit: Self.messageLimit)
        guard service.access.accepts(message) else {
            throw Problem(403, "not-a-member", "\(node.short) is neither a member of the cluster nor invited")
        }
        var verb = verb
        if case .introduce = verb {
            // The core refuses a malformed report with its reason.
            verb = .introduce(address: (try? Report(encoded: message.payload.bytes))?.gossipAddress)
        }
        let change = NodeChange(verb, node: node, message: message)
        guard case .shared(let created) = try await service.reply({ .shared($0, change) }) else {
            throw GossipRoutes.unexpected
        }
        return .empty(created ? 201 : 204)
    }
}
