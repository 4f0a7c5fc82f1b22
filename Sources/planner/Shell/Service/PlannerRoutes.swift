import Contracts
import PlannerAPI
import PlannerCore
import PlannerStorage
import Runtime

/// The routes of `planner.sock`, which `openapi.yaml` describes.
struct PlannerRoutes {
    /// Bytes of an order's JSON.
    static let orderLimit = 1 << 20
    static let blockLimit = 100
    /// Bytes of blocks in one response.
    static let blockBytes = 4 << 20

    let service: PlannerService
    /// Turns a block time into the time of day.
    var timeOfDay: @Sendable (Int64) async -> Int64 = { $0 }

    func add(to router: ServiceRouter) {
        router.get("placement") { _, context in
            Response.ndjson(service.placements.values(), context: context)
        }
        router.get("commits") { _, context in
            Response.ndjson(service.commits.values(), context: context)
        }
        router.get("placement/latest") { _, _ in
            guard let placement = service.placements.current else {
                throw Problem(503, "no-placement", "there is no placement yet: `poise doctor` shows the reason")
            }
            return try Response.json(placement)
        }
        router.get("apps") { _, _ in try Response.json(try await service.core().read { $0.appStatuses }) }
        router.get("apps/:name") { _, context in try await app(try context.parameter("name")) }
        router.get("apps/:name/specification") { _, context in
            let name = try context.parameter("name")
            let app = try await service.core().read { $0.state?.apps[name]?.specification }
            guard let app else { throw unknownApp(name) }
            return try Response.json(app)
        }
        router.get("apps/:name/explanation") { _, context in
            try await explanation(try context.parameter("name"))
        }
        router.post("apps/checks") { request, _ in try await checkSubmission(request) }
        router.get("data") { _, _ in try Response.json(try await service.core().read { $0.state?.dataStatuses ?? [] }) }
        router.post("nodes/fitting") { request, _ in
            let app = try await request.json(AppSpecification.self)
            return try Response.json(try await founded().read { $0.state?.devices(for: app) ?? [] })
        }
        router.get("images") { _, _ in try Response.json(try await founded().read { $0.state?.neededImages ?? [] }) }
        router.post("orders") { request, _ in try await counted { try await order(request) } }
        router.get("orders/next") { _, _ in
            let state = try await founded().read { $0.state }
            return try Response.json(
                try state?.nextNumberOfOperator(microseconds: WallClock.microseconds(), random: Entropy.seed()))
        }
        router.get("chain/recovery") { request, _ in try await recoveryDraft(request) }
        router.post("recoveries") { request, _ in try await counted { try await recover(request) } }
        router.post("leave") { _, _ in try await counted { try await leave() } }
        router.post("rotate") { _, _ in try await counted { try await changeKey() } }
        router.post("receipts") { request, _ in try await counted { try await receipt(request) } }
        router.get("nodes") { _, _ in
            let core = try await founded()
            return try Response.json(await core.read { $0.nodeStatuses })
        }
        router.get("nodes/forecasts") { _, _ in
            // Outside of the core, which must not wait for it.
            try Response.json(try await founded().read { $0.shownState }?.failureForecasts ?? [])
        }
        router.get("nodes/facts") { _, _ in try Response.json(try await founded().read { $0.state?.memberFacts ?? [:] })
        }
        router.get("chain/head") { _, _ in
            let core = try await founded()
            let site = service.settings.site
            let (state, now, isUpToDate) = await core.read { ($0.state, $0.shownState?.time, $0.isUpToDate) }
            guard let state else { throw Problem(503, "not-founded", "the cluster is not founded yet") }
            var head = ChainHead(state, site: site)
            head.now = now
            head.isUpToDate = isUpToDate
            let facts = state.nodes.values.filter { !$0.isWitness }.compactMap(\.report?.load.facts)
            head.architectures = Set(facts.map(\.architecture)).sorted()
            return try Response.json(head)
        }
        addCare(to: router)
        router.get("chain/genesis") { _, _ in try await genesis() }
        router.get("chain/blocks") { request, _ in try blocks(request) }
    }

    private func addCare(to router: ServiceRouter) {
        router.get("care") { _, _ in try Response.json(try await founded().read { $0.state.map(CareStatus.init) }) }
        router.get("care/site") { [site = service.settings.site] _, _ in
            try Response.json(try await founded().read { $0.state?.description(named: site) })
        }
        router.post("care/results") { request, _ in
            let result = try await request.json(ChoreResult.self, limit: 64 << 10)
            do { _ = try ChoreResult(encoded: result.encoded) } catch { throw Problem(400, "bad-request", "\(error)") }
            try await service.request { .chore($0, result) }
            return Response.empty()
        }
    }

    /// Counts refused requests by the problem's code.
    private func counted(_ body: () async throws -> Response) async throws -> Response {
        do { return try await body() } catch let problem as Problem {
            service.metrics.refused(problem.code)
            throw problem
        }
    }

    /// The core, if the site is founded.
    /// - Throws: `Problem` 503.
    private func founded() async throws -> PlannerLoop {
        let core = try service.core()
        let (isFounded, reason) = await core.read { ($0.state != nil, $0.foundingStatus.pendingReason) }
        guard isFounded else {
            throw Problem(503, "not-founded", "the cluster is not founded yet: \(reason ?? "")")
        }
        return core
    }

    private func app(_ name: String) async throws -> Response {
        let statuses = try await service.core().read { $0.appStatuses }
        guard let status = statuses.first(where: { $0.name == name }) else {
            throw unknownApp(name)
        }
        return try Response.json(status)
    }

    private func unknownApp(_ name: String) -> Problem {
        Problem(404, "unknown-app", "there is no app \"\(name.prefix(80))\": `poise ps` lists the apps")
    }

    func explanation(_ name: String) async throws -> Response {
        let core = try await founded()
        guard var explanation = await core.read({ $0.state?.explanation(of: name) }) else {
            throw unknownApp(name)
        }
        explanation.since = await timeOfDay(explanation.since)
        return try Response.json(explanation)
    }

    func order(_ request: Request) async throws -> Response {
        let order = try await request.json(OrderRequest.self, limit: Self.orderLimit).decoded()
        try await service.request { .order($0, order) }
        return Response.empty()
    }

    private func checkSubmission(_ request: Request) async throws -> Response {
        let body = try await request.json(SubmissionCheck.self, limit: SubmissionCheck.limit)
        try await founded().read { $0.state }?.check(body.submissions, afterRemovalOf: body.removed)
        return Response.empty()
    }

    private func recoveryDraft(_ request: Request) async throws -> Response {
        let lost = request.text("without").map { $0.split(separator: ",").map(String.init) } ?? []
        let rule = try request.text("quorum").map { text in
            guard let rule = QuorumRule(rawValue: text) else {
                throw Problem(400, "invalid-query", "quorum is \"\(text.prefix(80))\": allowed are crash and byzantine")
            }
            return rule
        }
        let isForced = try request.flag("force")
        let core = try await founded()
        let genesis = try await core.read { machine in
            Result { () throws(Problem) in try machine.recoveryDraft(without: lost, rule: rule, force: isForced) }
        }.get()
        return try Response.json(RecoveryDraft(genesis))
    }

    private func recover(_ request: Request) async throws -> Response {
        let body = try await request.json(RecoveryRequest.self, limit: Self.orderLimit)
        let recovery: Recovery
        do { recovery = try Recovery(encoded: body.recovery.bytes) } catch {
            throw Problem(400, "bad-recovery", "the recovery can't be decoded: \(error)")
        }
        try await service.request { .recover($0, recovery, force: body.force ?? false) }
        return Response.empty()
    }

    private func leave() async throws -> Response {
        try await service.request { .leave($0) }
        return Response.empty()
    }

    private func changeKey() async throws -> Response {
        let rotation = try await service.gossip.newKey()
        try await service.request { .changeKey($0, rotation) }
        return Response.empty()
    }

    private func receipt(_ request: Request) async throws -> Response {
        let receipt = try await request.json(Receipt.self, limit: 64 << 10)
        try await service.request { .receipt($0, receipt) }
        return Response.empty()
    }

    private func genesis() async throws -> Response {
        let core = try await founded()
        guard let genesis = await core.read({ $0.genesis }), let signed = try service.chain.genesis() else {
            throw Problem(503, "not-founded", "the cluster is not founded yet")
        }
        return try Response.json(try ChainGenesis(genesis, signed: signed))
    }

    func blocks(_ request: Request) throws -> Response {
        let last = try service.chain.height()
        let limit = try request.integer("limit", in: 1...Self.blockLimit) ?? 10
        // Without `from`: the newest blocks.
        let newest = Int(clamping: last) - limit + 1
        let from = try request.integer("from", in: 1...Int.max) ?? max(1, newest)
        let blocks = try service.chain.blocks(from: UInt64(from), limit: limit, bytes: Self.blockBytes)
        if try request.flag("raw") { return try Response.json(blocks.map(RawBlock.init)) }
        return try Response.json(try blocks.map { try BlockSummary($0) })
    }
}
