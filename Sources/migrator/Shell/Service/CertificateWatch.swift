import Contracts
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization

/// Looks at the certificates of the apps on this device, so that the operator hears of one that nobody has renewed.
final class CertificateWatch: Sendable {
    /// Where clients speak TLS by convention. Other programs might not like the visit.
    private static let ports: Set<UInt16> = [443, 465, 636, 853, 993, 995, 8_443, 8_883]
    /// Milliseconds between two looks at an app.
    private static let interval: Int64 = 3_600_000

    private struct Look {
        var at: Int64
        /// Set if it ends soon.
        var certificate: AppCertificate?
    }

    private let looks = Mutex<[AppIncarnation: Look]>([:])

    /// Those that end soon, by the names of their apps.
    var ending: [AppCertificate] {
        let all = looks.withLock { $0.values.compactMap(\.certificate) }
        return Array(all.sorted { $0.app < $1.app }.prefix(AppCertificate.limit))
    }

    /// Looks at new apps soon, and at all again and again, until the task is cancelled.
    func run(_ placement: @Sendable () async -> Placement?) async throws {
        while true {
            // Apps need some time until they listen.
            try await Task.sleep(for: .seconds(20))
            guard let placement = await placement() else { continue }
            let here = placement.apps.filter { $0.node == placement.here && $0.running }
            let apps = Dictionary(
                uniqueKeysWithValues: here.map {
                    (AppIncarnation(app: $0.specification.name, incarnation: $0.incarnation), $0)
                })
            looks.withLock { $0 = $0.filter { apps[$0.key] != nil } }
            for (id, app) in apps {
                let now = MonotonicClock.nowMilliseconds()
                if let last = looks.withLock({ $0[id] }), now - last.at < Self.interval { continue }
                let certificate = try await Self.ending(of: app)
                looks.withLock { $0[id] = Look(at: now, certificate: certificate) }
            }
        }
    }

    private static func ending(of app: PlacedApp) async throws -> AppCertificate? {
        let address = "\(app.address)"
        for port in app.specification.ports where port.transport == "tcp" && ports.contains(port.target) {
            let names: [String?] = [nil] + WebProxy.domains(of: app.specification)
            let found = try await runBlocking {
                names.compactMap { ServerCertificate(ofServerAt: address, port: port.target, name: $0) }.first(
                    where: \.endsSoon)
            }
            guard let found else { continue }
            return AppCertificate(
                app: app.specification.name, end: WallClock.nowMilliseconds() + found.remaining * 1_000)
        }
        return nil
    }
}
