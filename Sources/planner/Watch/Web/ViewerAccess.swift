import Contracts
import Identity
import Logging
import PlannerCore
import Runtime
import Synchronization

/// Lets browsers and programs see the site. Each shows a secret, whose digest the chain has, so that every device lets it in.
final class ViewerAccess: Sendable {
    /// Milliseconds for which a link can be opened.
    static let linkTime: Int64 = 3_600_000
    private static let linkLimit = 16

    /// What a link gives to the first browser that opens it.
    private struct Link {
        var name: String
        /// Milliseconds.
        var lifetime: Int64
        var opensUntil: Int64
    }

    private struct State {
        /// By the digests of their secrets.
        var links: [Digest: Link] = [:]
        /// Those that the chain doesn't have: the last ones, and all in a site with a device that is older than this.
        var own: [Digest: Viewer] = [:]
        /// Keys that browsers have made to act for the operator, by the names of their links; nil for a browser that can make none.
        var keys: [String: PublicKey?] = [:]
    }

    private let service: any LocalSite
    private let state = Mutex(State())
    private let log = Logger(label: "web")

    init(_ service: any LocalSite) { self.service = service }

    static func digest(_ secret: String) -> Digest { Digest(of: Array(secret.utf8), domain: "poise/viewer/1") }

    private static func secret() -> String { Hex.encode(Entropy.bytes(16)) }

    /// - Parameter lifetime: milliseconds for which the browser is let in.
    /// - Returns: the secret part of a link, which one browser can open.
    func link(_ name: String, lifetime: Int64) throws -> String {
        try Self.check(name, lifetime)
        let (secret, now) = (Self.secret(), WallClock.nowMilliseconds())
        try state.withLock { state in
            state.links = state.links.filter { $0.value.opensUntil > now }
            guard state.links.count < Self.linkLimit else {
                throw Problem(429, "too-many-links", "\(Self.linkLimit) links wait to be opened: open one of them")
            }
            state.links[Self.digest(secret)] = Link(name: name, lifetime: lifetime, opensUntil: now + Self.linkTime)
            state.keys.removeValue(forKey: name)
        }
        return secret
    }

    private static func check(_ name: String, _ lifetime: Int64) throws {
        guard Viewer.isValid(name: name) else {
            throw Problem(400, "bad-name", "a name has 1 to 63 letters, digits or other printed characters")
        }
        guard (60_000...Viewer.longestTime).contains(lifetime) else {
            throw Problem(400, "bad-time", "a browser can be let in for a minute to a year")
        }
    }

    /// Lets a program in, which gets the secret from a person.
    func token(_ name: String, lifetime: Int64) async throws -> String {
        try Self.check(name, lifetime)
        return await admit(name, lifetime: lifetime, isProgram: true)
    }

    /// - Parameter key: what the browser wants to sign orders with, if anything.
    /// - Returns: the secret that the browser shows from now on.
    func open(_ link: String, key: PublicKey?) async throws -> String {
        let found = state.withLock { state -> Link? in
            guard let found = state.links.removeValue(forKey: Self.digest(link)),
                found.opensUntil > WallClock.nowMilliseconds()
            else { return nil }
            state.keys.updateValue(key, forKey: found.name)
            return found
        }
        guard let found else {
            throw Problem(
                403, "link-over", "this link was opened before, or is over: run `sudo poise web` for a new one")
        }
        return await admit(found.name, lifetime: found.lifetime, isProgram: false)
    }

    private func admit(_ name: String, lifetime: Int64, isProgram: Bool) async -> String {
        let secret = Self.secret()
        let viewer = Viewer(id: Self.digest(secret), name: name, expires: WallClock.nowMilliseconds() + lifetime)
        state.withLock { $0.own[viewer.id] = viewer }
        // The first page must not wait for a block. Once the chain has the viewer, any device can end its time.
        let sharing = Task { [self] in
            do {
                try await service.submit(viewer)
                state.withLock { $0.own[viewer.id] = nil }
            } catch { log.warning("only this device lets \(name) in, until planner starts again: \(error)") }
        }
        // A program may ask another device first.
        if isProgram { await sharing.value }
        return secret
    }

    /// The key that the browser with a link of this name has made; nil until it has opened the link.
    /// - Throws: `Problem` if none will come.
    func key(of name: String) throws -> PublicKey? {
        let now = WallClock.nowMilliseconds()
        let (key, isWaiting) = state.withLock { state in
            (state.keys[name], state.links.values.contains { $0.name == name && $0.opensUntil > now })
        }
        if case .some(nil) = key {
            throw Problem(
                409, "no-key",
                "this browser can't sign orders, so it may only look: it lacks Ed25519 or can't store a key. "
                    + "Open a new link in a newer browser, and not in a private window")
        }
        guard key != nil || isWaiting else {
            throw Problem(404, "link-over", "the link is over, and nobody has opened it: run this command again")
        }
        return key ?? nil
    }

    /// All that may see the site, by name. A link that nobody has opened yet is one of them.
    func all() async -> [Viewer] {
        let now = WallClock.nowMilliseconds()
        var viewers = state.withLock { $0.own }
        for (id, link) in state.withLock({ $0.links }) {
            viewers[id] = Viewer(id: id, name: link.name, expires: link.opensUntil)
        }
        for viewer in (try? await service.read { $0.state?.viewers }) ?? [] { viewers[viewer.id] = viewer }
        return viewers.values.filter { $0.expires > now }.sorted { ($0.name, $0.id) < ($1.name, $1.id) }
    }

    /// Lets the browsers and programs with this name in no longer.
    func revoke(_ name: String) async throws {
        let found = await all().filter { $0.name == name }
        guard !found.isEmpty else {
            throw Problem(
                404, "unknown-viewer",
                "nothing is named \"\(name.prefix(80))\": see `sudo poise web --list`. "
                    + "A link that nobody has opened is known only on the device that printed it")
        }
        for viewer in found {
            let id = viewer.id
            let isKnown = (try? await service.read { $0.state?.viewers.contains { $0.id == id } }) ?? false
            if isKnown { try await service.submit(Viewer(id: id, name: name, expires: 0)) }
            state.withLock { ($0.own[id], $0.links[id]) = (nil, nil) }
        }
    }

    /// - Returns: the viewer's ID.
    /// - Throws: `Problem` 401 unless the request has the secret of a viewer.
    @discardableResult
    func check(_ request: Request) async throws -> Digest {
        let words = request.headers["Authorization"]?.split(separator: " ") ?? []
        let id = words.count == 2 && words[0].lowercased() == "bearer" ? Self.digest(String(words[1])) : nil
        return try await viewer { $0 == id }
    }

    /// The ID of a viewer that is let in now.
    /// - Throws: `Problem` 401 if none is the wanted one.
    @discardableResult
    func viewer(where isWanted: (Digest) -> Bool) async throws -> Digest {
        let own = state.withLock { Array($0.own.values) }
        let (shared, now) = (try? await service.read { $0.state?.viewers }, WallClock.nowMilliseconds())
        if let found = (own + (shared ?? [])).first(where: { $0.expires > now && isWanted($0.id) }) { return found.id }
        // Clients give up for good at a 401.
        guard shared != nil else {
            throw Problem(503, "starting", "this device doesn't know the cluster yet: try again")
        }
        throw Problem(
            401, "not-let-in",
            "run `sudo poise web` on a device of the cluster for a link to this dashboard, or `sudo poise web --token` for a program"
        )
    }
}
