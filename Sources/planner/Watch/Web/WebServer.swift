import Contracts
import Identity
import Logging
import PlannerAPI
import PlannerCore
import Runtime
import Synchronization
import Transport

/// Serves the page that shows the site, and the same as data for other programs, to those who were let in.
final class WebServer: Sendable {
    /// Bytes of a page of an app's output.
    private static let logLimit = 256 << 10
    /// What the page may load and run: its own files alone.
    private static let policy =
        "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; img-src data:; frame-ancestors 'none'; "
        + "base-uri 'none'; form-action 'none'"

    let service: any LocalSite
    let access: ViewerAccess
    let history: HistoryStore
    let port: Int
    private let metrics: Metrics
    private let runDirectory: String
    private let client: HTTPClient
    private let migrator: MigratorClient
    /// What this device has found last under the names of images. An update from a browser may name nothing else.
    private let newestImages = Mutex<[String: ImageDigests]>([:])
    /// The last result of ``limitedAuthority()``.
    private let limited = Mutex<(names: [String], proxy: AppSpecification, file: [UInt8])?>(nil)
    private let log = Logger(label: "web")

    init(
        service: any LocalSite, access: ViewerAccess, history: HistoryStore, port: Int, metrics: Metrics,
        runDirectory: String
    ) {
        (self.port, self.metrics) = (port, metrics)
        (self.service, self.access, self.history, self.runDirectory) = (service, access, history, runDirectory)
        client = HTTPClient()
        migrator = MigratorClient(client, runDirectory: runDirectory)
    }

    /// Serves until the task is cancelled. Another program may use the port: then it tries again, as planner has more important work.
    func run(certificate: WebCertificate) async throws {
        var hasFailed = false
        while !Task.isCancelled {
            do { try await serve(with: certificate) } catch {
                try Task.checkCancellation()
                if !hasFailed { log.warning("the dashboard can't be served on TCP port \(port): \(error)") }
                hasFailed = true
                try await Task.sleep(for: .seconds(30))
            }
        }
    }

    /// Serves until the certificate is renewed.
    private func serve(with certificate: WebCertificate) async throws {
        let first = await certified
        try certificate.renew(for: first.addresses, by: first.authority)
        let server = try OpenServer(
            router: try router(certificate), port: port, certificateFile: certificate.file, keyFile: certificate.file)
        log.info("the dashboard is served on TCP port \(port)")
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { try await server.run() }
            group.addTask {
                // Each day, and soon after the device has got another address, or the site an authority.
                var known = first
                for round in 1... {
                    try await Task.sleep(for: .seconds(10))
                    let now = await self.certified
                    if now != known || round.isMultiple(of: 8_640),
                        (try? certificate.renew(for: now.addresses, by: now.authority)) == true
                    {
                        return
                    }
                    known = now
                }
            }
            try await group.next()
            group.cancelAll()
        }
    }

    /// The site's address is among them, so that the certificate fits as soon as this device takes it.
    private var certified: (addresses: [String], authority: SiteAuthority?) {
        get async {
            let site = try? await service.read {
                ($0.state?.address, $0.state?.apps[SiteAuthority.proxy]?.specification)
            }
            return (WebCertificate.addresses(with: site?.0), try? await SiteAuthority(in: site?.1, migrator))
        }
    }

    /// The site's authority, for the names that the site has now; nil if it has none.
    private func limitedAuthority() async throws -> [UInt8]? {
        guard let state = try await service.read({ $0.state }), let proxy = state.apps[SiteAuthority.proxy] else {
            return nil
        }
        let names = SiteAuthority.names(of: state.apps.values.map(\.specification), devices: state.members.map(\.name))
        // Everybody may ask, so OpenSSL runs only after a change.
        if let last = limited.withLock({ $0 }), last.names == names, last.proxy == proxy.specification {
            return last.file
        }
        guard let authority = try await SiteAuthority(in: proxy.specification, migrator) else { return nil }
        let file = Array(try authority.certificate(limitedTo: names).utf8)
        limited.withLock { $0 = (names, proxy.specification, file) }
        return file
    }

    private func router(_ certificate: WebCertificate) throws -> ServiceRouter {
        let router = ServiceRouter(metrics: metrics)
        for (path, type, content) in [
            ("/", "text/html; charset=utf-8", PackageResources.page_html),
            ("page.css", "text/css; charset=utf-8", PackageResources.page_css),
            ("page.js", "text/javascript; charset=utf-8", PackageResources.page_js),
            ("chain.js", "text/javascript; charset=utf-8", PackageResources.chain_js),
            ("elements.js", "text/javascript; charset=utf-8", PackageResources.elements_js),
        ] {
            router.get(path) { _, _ in
                var response = Response(type: type, bytes: content)
                response.headers["Cache-Control"] = "no-cache"
                response.headers["Content-Security-Policy"] = Self.policy
                response.headers["X-Content-Type-Options"] = "nosniff"
                response.headers["Referrer-Policy"] = "no-referrer"
                return response
            }
        }
        let authority = Array(try certificate.authority().utf8)
        let type = "application/x-x509-ca-cert"
        router.get("later-names.crt") { _, _ in Response(type: type, bytes: authority) }
        router.get("certificate.crt") { [self] _, _ in
            Response(type: type, bytes: try await limitedAuthority() ?? authority)
        }
        router.post("session") { [self] request, _ in
            let opening: Opening = try await request.json(limit: 4_096)
            return try Response.json(Session(secret: try await access.open(opening.link, key: opening.key)))
        }
        addData(to: router)
        ThingRoutes(
            service: service, access: access, history: history,
            orders: AutomationOrders(service, runDirectory: runDirectory), secret: try certificate.secret()
        ).add(to: router)
        return router
    }

    private struct Opening: Decodable {
        var link: String
        var key: PublicKey?
    }

    private struct Session: Encodable { var secret: String }

    private func addData(to router: ServiceRouter) {
        router.get("site", use: shown { [self] _, _ in try Response.json(try await SiteView(service)) })
        router.get("transfers", use: shown { [self] _, _ in try Response.json(try await transfers()) })
        router.get(
            "history",
            use: shown { [self] request, _ in
                let name = request.text("span") ?? "hour"
                guard let span = History.Span(name: name) else {
                    throw Problem(
                        400, "invalid-query", "span is \"\(name.prefix(80))\": allowed are hour, day, month and year")
                }
                return try Response.json(history.view(span, app: request.text("app")))
            })
        router.get(
            "nodes/forecasts",
            use: shown { [self] _, _ in
                try Response.json(try await service.read { $0.shownState }?.failureForecasts ?? [])
            })
        router.get(
            "apps/:name/explanation",
            use: shown { [self] _, context in
                try await service.explanation(try context.parameter("name"))
            })
        router.get(
            "apps/:name/logs",
            use: shown { [self] _, context in
                let name = try context.parameter("name")
                guard AppSpecification.isValid(name: name) else {
                    throw Problem(404, "unknown-app", "there is no such app")
                }
                let output = try await migrator.output(of: name, lines: 50)
                return Response(type: "text/plain; charset=utf-8", bytes: Array(output.suffix(Self.logLimit)))
            })
        router.get(
            "apps/:name/newest-image",
            use: shown { [self] request, context in try await newestImage(context.parameter("name"), request) })
        router.get("chain/blocks", use: shown { [self] request, _ in try service.blocks(request) })
        router.get(
            "metrics",
            use: shown { [self] _, _ in
                Response(type: "text/plain; version=0.0.4; charset=utf-8", bytes: Array(await allMetrics().utf8))
            })
        router.get("targets", use: shown { [self] _, _ in try Response.json(try await targets()) })
        router.post(
            "orders/draft",
            use: shown { [self] request, _ in
                let action = try await request.json(NamedOrder.self, limit: 4_096).action()
                let order = try await service.snapshot().state.draft(action, random: Entropy.seed())
                return try Response.json(["draft": Base64Bytes(order.signedBytes)])
            })
        router.post("orders", use: shown { [self] request, _ in try await order(request) })
    }

    /// What the registry of an app's image has now, and whether the app has it already.
    private struct NewestImage: Encodable {
        var image: ImageDigests
        var isNew: Bool
    }

    /// Pulls the image, if the request is signed by a key that may update apps.
    private func newestImage(_ app: String, _ request: Request) async throws -> Response {
        let (known, keys) = try await service.read { ($0.state?.apps[app]?.specification, $0.state?.delegations ?? []) }
        guard let known else { throw Problem(404, "unknown-app", "there is no such app") }
        // With the viewer's secret in it, the signature is of no use to another viewer.
        let text = Array("poise/newest-image/1 \(app) \(request.headers["Authorization"] ?? "")".utf8)
        guard let signature = request.headers["Poise-Signature"].flatMap({ Signature(hex: $0) }),
            keys.contains(where: { $0.actions.contains(.update) && $0.key.verifies(signature, of: text) })
        else {
            throw Problem(
                403, "not-allowed", "only a browser that may update apps gets images: sudo poise web --act update")
        }
        let newest = try await migrator.newestImage(known.image)
        newestImages.withLock { $0[known.image] = newest }
        return try Response.json(NewestImage(image: newest, isNew: newest.content != known.imageDigests?.content))
    }

    /// The chain can't know which image a name stands for. Any other image would run with the app's data and secrets.
    private func order(_ request: Request) async throws -> Response {
        let order = try await request.json(OrderRequest.self, limit: 1 << 20).decoded()
        if case .update(let app, let image) = order.order.action {
            let name = try await service.read { $0.state?.apps[app]?.specification.image }
            if let name, newestImages.withLock({ $0[name] }) != image {
                throw Problem(409, "other-image", "this is not the newest image of \(name): press Update again")
            }
        }
        try await service.submit(order)
        return Response.empty()
    }

    /// What the devices have been copying for more than a moment. Of a large site, only those that an app leaves.
    private func transfers() async throws -> [TransferStatus] {
        guard let state = try await service.read({ $0.shownState }) else { return [] }
        let sources = Set(state.apps.values.filter { $0.phase == .moving }.compactMap(\.node))
        let isSmall = state.members.count <= QuietSite.meshLimit
        let devices = state.members.filter {
            state.nodes[$0.id]?.absent == false && (isSmall || sources.contains($0.id))
        }
        let all = try? await migrator.transfers(on: devices.map(\.name))
        return all?.filter { $0.bytesPerSecond != nil } ?? []
    }

    /// The pages of all devices, as Prometheus finds them (its `http_sd_config`).
    private struct Target: Encodable {
        var targets: [String]
        var labels: [String: String]
    }

    private func targets() async throws -> [Target] {
        let view = try await SiteView(service)
        return view.devices.compactMap { device in
            device.address.map {
                Target(targets: ["\($0):\(port)"], labels: ["device": device.status.name])
            }
        }
    }

    /// Lets only those in who may see the site.
    private func shown(_ handler: @escaping ServiceRouter.Handler) -> ServiceRouter.Handler {
        { [access] request, context in
            try await access.check(request)
            var response = try await handler(request, context)
            response.headers["Cache-Control"] = "no-store"
            return response
        }
    }

    /// Those of all services of this device. One that doesn't answer is left out: its absence is seen by `poise_up`.
    private func allMetrics() async -> String {
        let answers = ["monitor", "gossip", "consensus", "planner", "migrator"].map { name in
            (name, Task { try? await MetricsClient(name, client, runDirectory: runDirectory).text() })
        }
        var texts: [(service: String, text: String?)] = []
        for (name, answer) in answers { texts.append((name, await answer.value)) }
        let now = try? await service.snapshot()
        return MetricsPage.merge(texts, common: now.map { MetricsPage.text(of: $0, here: service.here) } ?? "")
    }
}
