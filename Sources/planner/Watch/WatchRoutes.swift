import Contracts
import Identity
import PlannerAPI
import PlannerCore
import Runtime

/// The routes of `planner.sock` for the operator's own commands: who may see the site, and who is told what is wrong.
struct WatchRoutes {
    let service: any LocalSite
    let access: ViewerAccess
    let alerts: AlertSender
    /// Nil if this device serves no page.
    let page: (port: Int, certificate: WebCertificate)?

    func add(to router: ServiceRouter) {
        router.get("problems") { _, _ in
            let isFounded = try await service.read { $0.state != nil }
            return try Response.json(isFounded ? try await service.snapshot().problems : [])
        }
        router.get("alerts") { _, _ in
            try Response.json(try await service.read { $0.state?.alertAddresses ?? [] })
        }
        router.post("alerts/test") { _, _ in try Response.json(try await alerts.test()) }
        router.get("delegations") { _, _ in
            try Response.json(try await service.read { $0.state?.delegations.map(Delegation.Holder.init) ?? [] })
        }
        router.get("viewers") { _, _ in try Response.json(await access.all()) }
        router.post("viewers") { request, _ in
            let wish: ViewerRequest = try await request.json(limit: 4_096)
            guard let page else {
                throw Problem(
                    409, "no-page", "this device serves no dashboard: set POISE_WEB_PORT, for example to 7703")
            }
            guard (1...527_040).contains(wish.minutes) else {
                throw Problem(400, "bad-time", "minutes is 1 to 527040, which is a year")
            }
            let shown = WebPage(port: page.port, fingerprint: (try? page.certificate.fingerprint()) ?? "")
            let lifetime = Int64(wish.minutes) * 60_000
            let secret =
                wish.isProgram == true
                ? try await access.token(wish.name, lifetime: lifetime) : try access.link(wish.name, lifetime: lifetime)
            return try Response.json(ViewerSecret(secret: secret, page: shown))
        }
        router.get("viewers/:name/key") { _, context in
            try Response.json(ViewerKey(key: try access.key(of: context.parameter("name"))))
        }
        router.delete("viewers/:name") { _, context in
            try await access.revoke(try context.parameter("name"))
            return Response.empty()
        }
    }
}
