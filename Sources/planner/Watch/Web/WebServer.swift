import Contracts
import Glibc
import Logging
import PlannerCore
import Runtime
import Synchronization
import Transport

/// Serves the page that shows the site, and the same as data for other programs, to those who were let in.
struct WebServer: Sendable {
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
            do {
                let files = try certificate.files()
                let server = try OpenServer(
                    router: router(), port: port, certificateFile: files.certificate, keyFile: files.key)
                log.info("the page is served on TCP port \(port)")
                try await server.run()
            } catch {
                if !hasFailed { log.warning("the page can't be served on TCP port \(port): \(error)") }
                hasFailed = true
            }
            try await Task.sleep(for: .seconds(30))
        }
    }

    func router() -> ServiceRouter {
        let router = ServiceRouter(metrics: metrics)
        for (path, type, content) in [
            ("/", "text/html; charset=utf-8", PackageResources.page_html),
            ("page.css", "text/css; charset=utf-8", PackageResources.page_css),
            ("page.js", "text/javascript; charset=utf-8", PackageResources.page_js),
            ("chain.js", "text/javascript; charset=utf-8", PackageResources.chain_js),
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
        router.post("session") { request, _ in
            let opening: Opening = try await request.json(limit: 4_096)
            return try Response.json(Session(secret: try await access.open(opening.link, key: opening.key)))
        }
        addData(to: router)
        return router
    }

    private struct Opening: Decodable {
        var link: String
        var key: PublicKey?
    }

    private struct Session: Encodable { var secret: String }

    private func addData(to router: ServiceRouter) {
        router.get("site", use: shown { _, _ in try Response.json(try await SiteView.read(service)) })
        router.get(
            "history",
            use: shown { request, _ in
                let name = request.text("span") ?? "hour"
                guard let span = History.Span(name: name) else {
                    throw Problem(
                        400, "invalid-query", "span is \"\(name.prefix(80))\": allowed are hour, day, month and year")
                }
                return try Response.json(history.view(span))
            })
        router.get(
            "apps/:name/explanation",
            use: shown { _, context in
                try await service.explanation(try context.parameter("name"))
            })
        router.get(
            "apps/:name/logs",
            use: shown { _, context in
                let name = try context.parameter("name")
                guard AppSpecification.isValid(name: name) else {
                    throw Problem(404, "unknown-app", "there is no such app")
                }
                let output = try await migrator.output(of: name, lines: 50)
                return Response(type: "text/plain; charset=utf-8", bytes: Array(output.suffix(Self.logLimit)))
            })
        router.get(
            "apps/:name/newest-image", use: shown { _, context in try await newestImage(context.parameter("name")) })
        router.get("chain/blocks", use: shown { request, _ in try service.blocks(request) })
        router.get(
            "metrics",
            use: shown { _, _ in
                Response(type: "text/plain; version=0.0.4; charset=utf-8", bytes: Array(await allMetrics().utf8))
            })
        router.get("targets", use: shown { _, _ in try Response.json(try await targets()) })
        router.post("orders", use: shown { request, _ in try await service.order(request) })
        ThingRoutes(
            service: service, access: access, history: history,
            orders: AutomationOrders(service, runDirectory: runDirectory)
        ).add(to: router)
    }

    /// What the registry of an app's image has now, and whether the app has it already.
    private struct NewestImage: Encodable {
        var image: ImageDigests
        var isNew: Bool
    }

    private func newestImage(_ app: String) async throws -> Response {
        guard let known = try await service.read({ $0.state?.apps[app]?.specification }) else {
            throw Problem(404, "unknown-app", "there is no such app")
        }
        let newest = try await migrator.newestImage(known.image)
        return try Response.json(NewestImage(image: newest, isNew: newest.content != known.imageDigests?.content))
    }

    /// The pages of all devices, as Prometheus finds them (its `http_sd_config`).
    private struct Target: Encodable {
        var targets: [String]
        var labels: [String: String]
    }

    private func targets() async throws -> [Target] {
        let view = try await SiteView.read(service)
        return view.devices.compactMap { device in
            device.address.map {
                Target(targets: ["\($0):\(port)"], labels: ["device": device.status.name])
            }
        }
    }

    /// Lets only those in who may see the site.
    private func shown(_ handler: @escaping ServiceRouter.Handler) -> ServiceRouter.Handler {
        { request, context in
            try await access.check(request)
            var response = try await handler(request, context)
            response.headers["Cache-Control"] = "no-store"
            return response
        }
    }

    /// Those of all services of this device. One that doesn't answer is left out: its absence is seen by `poise_up`.
    private func allMetrics() async -> String {
        var texts: [(service: String, text: String?)] = []
        for name in ["monitor", "gossip", "consensus", "planner", "migrator"] {
            texts.append((name, try? await MetricsClient(name, client, runDirectory: runDirectory).text()))
        }
        let load = try? await service.read { [here = service.here] machine in
            here.flatMap { here in machine.state.map { MetricsPage.load(of: here, $0) } }
        }
        return MetricsPage.merge(texts, common: load ?? "")
    }
}
