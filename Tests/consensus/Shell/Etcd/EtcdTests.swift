import ConsensusCore
import Contracts
import FoundationEssentials
import Runtime
import Synchronization
import TestSupport
import Testing
import Transport

@testable import consensus

/// The client and a service against a real etcd.
@Suite(
    .serialized, .timeLimit(.minutes(3)),
    .enabled(if: EtcdServer.isInstalled || EtcdServer.isRequired, Comment(rawValue: EtcdServer.reason)))
struct EtcdTests {
    private static let key = "poise/test/leader"
    private static let timeout: Int64 = 2_000

    private static func client(
        _ endpoints: [Endpoint], tls: TLSFiles = TLSFiles(), login: EtcdSettings.Login? = nil,
        metrics: ConsensusMetrics = ConsensusMetrics()
    ) -> EtcdClient {
        EtcdClient(
            client: HTTPClient(), settings: EtcdSettings(endpoints: endpoints, tls: tls, login: login),
            metrics: metrics, timeout: timeout)
    }

    private static func ready(_ client: EtcdClient, _ server: EtcdServer) async throws {
        do {
            try await eventually("etcd answers") { (try? await client.reply(to: .read(key: key))) != nil }
        } catch {
            Issue.record("etcd says: \(server.log.suffix(2_000)); the client says: \(client.check)")
            throw error
        }
    }

    private static func grant(_ client: EtcdClient, seconds: Int64 = 2) async throws -> Int64 {
        guard case .lease(let lease, let granted) = try await client.reply(to: .grant(seconds: seconds)) else {
            throw Program.Failed(description: "no lease")
        }
        #expect(granted >= seconds)
        return lease
    }

    private static func failure(_ client: EtcdClient) async throws -> EtcdFailure {
        try #require(await #expect(throws: EtcdFailure.self) { try await client.reply(to: .read(key: key)) })
    }

    /// What the client says once the handshake has ended. On a busy machine it may give up before.
    private static func handshakeFailure(_ client: EtcdClient) async throws -> EtcdFailure {
        while true {
            let failure = try await failure(client)
            if !failure.description.contains("did not answer") { return failure }
        }
    }

    @Test func aKeyIsCampaignedForKeptAndExpires() async throws {
        let server = try EtcdServer()
        let client = Self.client([server.endpoint])
        try await Self.ready(client, server)
        #expect(try await client.reply(to: .read(key: Self.key)) == .entry(nil))
        // If this process stalls for five seconds, the lease ends rightly, and another one is taken.
        let lease = try await eventually("a lease that is kept alive lasts longer than its five seconds") {
            let lease = try await Self.grant(client, seconds: 5)
            let value = Array("somebody".utf8)
            let won = try await client.reply(to: .campaign(key: Self.key, value: value, lease: lease))
            guard case .entry(let entry?) = won, entry.lease == lease else { return Int64?.none }
            #expect(entry.value == value && entry.createRevision > 0)
            let granted = ContinuousClock.now
            while ContinuousClock.now < granted + .seconds(6) {
                guard try await client.reply(to: .keepAlive(lease: lease)) == .lease(lease, seconds: 5) else {
                    return nil
                }
                try await Task.sleep(for: .milliseconds(100))
            }
            return try await client.reply(to: .read(key: Self.key)) == won ? lease : nil
        }
        // What is left alone ends; and what has ended can't be kept.
        try await eventually("the lease expires") {
            try await client.reply(to: .read(key: Self.key)) == .entry(nil)
        }
        #expect(try await client.reply(to: .keepAlive(lease: lease)) == .lease(lease, seconds: 0))
        #expect(try await client.reply(to: .revoke(lease: lease)) == .done)
    }

    @Test func ofTwoThatContendOneWins() async throws {
        let server = try EtcdServer()
        let clients = [Self.client([server.endpoint]), Self.client([server.endpoint])]
        try await Self.ready(clients[0], server)
        for _ in 0..<20 {
            // Long enough that no lease expires on a busy machine.
            let leases = [
                try await Self.grant(clients[0], seconds: 300), try await Self.grant(clients[1], seconds: 300),
            ]
            async let first = clients[0].reply(to: .campaign(key: Self.key, value: [1], lease: leases[0]))
            async let second = clients[1].reply(to: .campaign(key: Self.key, value: [2], lease: leases[1]))
            let replies = try await [first, second]
            #expect(replies[0] == replies[1])
            guard case .entry(let entry?) = replies[0] else { throw Program.Failed(description: "\(replies)") }
            // Only what is still there is removed.
            let stale = EtcdCall.Request.remove(key: Self.key, createRevision: entry.createRevision - 1)
            #expect(try await clients[0].reply(to: stale) == .done)
            #expect(try await clients[1].reply(to: .read(key: Self.key)) == replies[0])
            let exact = EtcdCall.Request.remove(key: Self.key, createRevision: entry.createRevision)
            #expect(try await clients[1].reply(to: exact) == .done)
            #expect(try await clients[0].reply(to: .read(key: Self.key)) == .entry(nil))
            for lease in leases { #expect(try await clients[0].reply(to: .revoke(lease: lease)) == .done) }
        }
    }

    @Test func anEndpointThatIsDownIsPassedOver() async throws {
        let server = try EtcdServer()
        let dead = Endpoint.tcp(host: "127.0.0.1", port: try EtcdServer.freePort())
        let metrics = ConsensusMetrics()
        let client = Self.client([dead, server.endpoint], metrics: metrics)
        try await Self.ready(client, server)
        #expect(await client.reply(to: EtcdCall(number: 1, .read(key: Self.key))) == .entry(nil))
        #expect(client.check == HealthCheck(.pass, "\(server.endpoint) answers"))
        server.kill()
        #expect(await client.reply(to: EtcdCall(number: 2, .read(key: Self.key))) == nil)
        #expect(client.check.status == .warn)
        for endpoint in [dead, server.endpoint] {
            #expect(
                client.check.output?.contains(
                    "can't reach \(endpoint): Connection refused; see that etcd runs there and that "
                        + "POISE_ETCD_ENDPOINTS is right") == true)
        }
        let text = metrics.registry.render()
        #expect(text.contains("poise_consensus_store_calls_total{call=\"read\",outcome=\"ok\"} 1\n"))
        #expect(text.contains("poise_consensus_store_calls_total{call=\"read\",outcome=\"unreachable\"} 1\n"))
    }

    @Test func anEndpointThatHangsTakesNoTimeFromTheOthers() async throws {
        let server = try EtcdServer()
        try await Self.ready(Self.client([server.endpoint]), server)
        let silent = try SilentServer()
        let client = Self.client([silent.endpoint, server.endpoint])
        #expect(try await client.reply(to: .read(key: Self.key)) == .entry(nil))
        #expect(silent.countConnections() == 1)
        // The client goes on with the endpoint that has answered.
        #expect(try await client.reply(to: .read(key: Self.key)) == .entry(nil))
        #expect(silent.countConnections() == 0)
        let slow = try await Self.failure(Self.client([silent.endpoint]))
        #expect(
            slow.description == "\(silent.endpoint) did not answer within 800 ms; if it is slow but well, raise "
                + "POISE_ELECTION_TIMEOUT_MS on all devices")
    }

    // MARK: - A service

    /// Devices whose gossip is down: an election through etcd needs none.
    private final class Site: Sendable {
        let services: [ConsensusService]
        let ids = (1...3).map { NodeID(unchecked: [UInt8](repeating: UInt8($0), count: 32)) }
        private let directory: String
        private let running = Mutex<[Task<Void, any Error>]>([])

        init(_ endpoint: Endpoint) throws {
            directory = try EtcdServer.makeDirectory()
            var environment = [
                "POISE_ELECTION": "etcd", "POISE_HEARTBEAT_MS": "100", "POISE_ELECTION_TIMEOUT_MS": "600",
            ]
            environment["POISE_ETCD_ENDPOINTS"] = "http://\(endpoint)"
            let settings = try ConsensusSettings(
                try ConsensusOptions.parse([]), try Settings(config: nil, environment: environment))
            services = try ids.map { [directory] id in
                let state = "\(directory)/\(id.short)"
                try FileManager.default.createDirectory(atPath: state, withIntermediateDirectories: true)
                let metrics = ConsensusMetrics()
                let gossip = GossipClient(HTTPClient(), runDirectory: state)
                let queue = GossipQueue(gossip: gossip, metrics: metrics)
                let etcd = EtcdClient(
                    client: HTTPClient(), settings: try #require(settings.etcd), metrics: metrics, timeout: 600)
                return ConsensusService(
                    settings: settings, store: ElectionStore(directory: state, engine: "etcd"), gossip: gossip,
                    queue: queue, requests: ElectionRequestQueue(gossip: queue, etcd: etcd), metrics: metrics)
            }
            for (service, id) in zip(services, ids) { start(service, id) }
        }

        private func start(_ service: ConsensusService, _ id: NodeID) {
            let task = Task { try await service.run(as: id) }
            running.withLock { $0.append(task) }
            service.receive(
                SiteHead(
                    genesis: .zero, site: .zero, height: 1, seed: .zero, epochSeed: .zero,
                    members: ids.map { Voter(id: $0, vrf: .zero) }))
        }

        func stop(_ index: Int) { running.withLock { $0[index] }.cancel() }

        deinit {
            for task in running.withLock({ $0 }) { task.cancel() }
            try? FileManager.default.removeItem(atPath: directory)
        }

        func agreed(without index: Int? = nil) -> Leadership? {
            let all = services.indices.filter { $0 != index }.map { services[$0].leadership.current }
            guard let first = all[0], first.leader != nil, all.allSatisfy({ $0 == first }) else { return nil }
            return first
        }
    }

    @Test func whileEtcdIsDownNobodyLeadsAndSomebodyDoesOnceItIsBack() async throws {
        let server = try EtcdServer()
        let site = try Site(server.endpoint)
        try await eventually("a leader") { site.agreed() != nil }
        server.kill()
        try await eventually("nobody leads") {
            site.services.allSatisfy { $0.leadership.current.map { $0.leader == nil } ?? false }
        }
        try await eventually("health says why") {
            await site.services[0].health()["leader"]?.output?.contains(
                "etcd has not answered for 600 ms") == true
        }
        try server.start()
        try await eventually("a leader again") { site.agreed() != nil }
        // Who leads and stops alone is followed by another.
        let before = try #require(site.agreed())
        let leader = try #require(site.ids.firstIndex { $0 == before.leader })
        site.stop(leader)
        try await eventually("another leader") {
            site.agreed(without: leader).map { $0.term > before.term && $0.leader != before.leader } ?? false
        }
    }

    // MARK: - Certificates and users

    @Test func certificatesAreCheckedBothWays() async throws {
        let files = try EtcdServer.makeDirectory()
        defer { try? FileManager.default.removeItem(atPath: files) }
        try EtcdServer.makeCertificates(in: files)
        let server = try EtcdServer(tls: files)
        let good = TLSFiles(
            authorities: "\(files)/ca.pem", certificate: "\(files)/client.pem", key: "\(files)/client.key")
        try await Self.ready(Self.client([server.endpoint], tls: good), server)

        var other = good
        other.authorities = "\(files)/other.pem"
        let untrusted = try await Self.handshakeFailure(Self.client([server.endpoint], tls: other))
        #expect(untrusted.description.contains("no trusted connection to \(server.endpoint): "))
        #expect(untrusted.description.contains("certificate"))
        #expect(untrusted.description.contains("POISE_ETCD_CA"))
        other.authorities = nil
        #expect(
            try await Self.handshakeFailure(Self.client([server.endpoint], tls: other)).description.contains(
                "POISE_ETCD_CA"))

        let waitingForGossip = TLSFiles(authorities: good.authorities)
        let refused = try await Self.handshakeFailure(Self.client([server.endpoint], tls: waitingForGossip))
        #expect(refused.description.contains("POISE_ETCD_CERT"), "\(refused)")

        guard case .https(_, let port) = server.endpoint else { throw Program.Failed(description: "no https") }
        // The certificate is the address' and not the name's.
        let misnamed = try await Self.handshakeFailure(Self.client([.https(host: "localhost", port: port)], tls: good))
        #expect(misnamed.description.contains("names the endpoint's host"), "\(misnamed)")
        let plain = try await Self.handshakeFailure(Self.client([.tcp(host: "127.0.0.1", port: port)]))
        #expect(plain.description.contains("if etcd wants TLS, write https:// in POISE_ETCD_ENDPOINTS"), "\(plain)")
    }

    private static func post(_ endpoint: Endpoint, _ path: String, _ body: String) async throws {
        let request = ClientRequest("POST", endpoint, path, body: Array(body.utf8))
        try await HTTPClient().send(request).successful()
    }

    /// A user `poise` that may read and write below `poise/`, and one `guest` that may do nothing.
    private static func enableUsers(at endpoint: Endpoint) async throws {
        let range =
            "\"key\":\"\(Base64Bytes.encode("poise/".utf8.map(\.self)))\","
            + "\"range_end\":\"\(Base64Bytes.encode("poise0".utf8.map(\.self)))\""
        for (path, body) in [
            ("user/add", "{\"name\":\"root\",\"password\":\"root\"}"),
            ("user/add", "{\"name\":\"poise\",\"password\":\"secret word\"}"),
            ("user/add", "{\"name\":\"guest\",\"password\":\"secret word\"}"), ("role/add", "{\"name\":\"root\"}"),
            ("role/add", "{\"name\":\"elects\"}"),
            ("role/grant", "{\"name\":\"elects\",\"perm\":{\"permType\":\"READWRITE\",\(range)}}"),
            ("user/grant", "{\"user\":\"root\",\"role\":\"root\"}"),
            ("user/grant", "{\"user\":\"poise\",\"role\":\"elects\"}"), ("enable", "{}"),
        ] { try await post(endpoint, "/v3/auth/\(path)", body) }
    }

    /// Waits until etcd refuses a token that it issues now, and so all older ones.
    private static func waitUntilTokensExpire(at endpoint: Endpoint) async throws {
        let login = ClientRequest(
            "POST", endpoint, "/v3/auth/authenticate", body: Array(#"{"name":"poise","password":"secret word"}"#.utf8))
        let answer: WireToken = try await HTTPClient().send(login).successful().decode()
        let read = ClientRequest(
            "POST", endpoint, "/v3/kv/range", headers: [(name: "Authorization", value: answer.token)],
            body: Array("{\"key\":\"\(Base64Bytes.encode(Array(key.utf8)))\"}".utf8))
        try await eventually("the token expires") { try await HTTPClient().send(read).status == 401 }
    }

    @Test func usersLogInAndLogInAgainWhenTheirTokenHasExpired() async throws {
        let files = try EtcdServer.makeDirectory()
        defer { try? FileManager.default.removeItem(atPath: files) }
        let (key, publicKey) = ("\(files)/token.key", "\(files)/token.pub")
        try Program.run(["openssl", "genrsa", "-out", key, "2048"], log: "\(files)/log")
        try Program.run(["openssl", "rsa", "-in", key, "-pubout", "-out", publicKey], log: "\(files)/log")
        // Long enough for a request after a login, also on a slow machine.
        let server = try EtcdServer([
            "--auth-token", "jwt,pub-key=\(publicKey),priv-key=\(key),sign-method=RS256,ttl=4s",
        ])
        let nobody = Self.client([server.endpoint])
        try await Self.ready(nobody, server)
        let password = "\(files)/password"
        try DurableFile(path: password).write(Array("secret word\n".utf8))
        let login = EtcdSettings.Login(user: "poise", passwordFile: password)
        let early = try await Self.failure(Self.client([server.endpoint], login: login))
        #expect(early.description.contains("unset POISE_ETCD_USER"), "\(early)")
        try await Self.enableUsers(at: server.endpoint)

        let user = Self.client([server.endpoint], login: login)
        let lease = try await Self.grant(user, seconds: 60)
        for _ in 0..<2 {
            try await Self.waitUntilTokensExpire(at: server.endpoint)
            let reply = try await user.reply(to: .campaign(key: Self.key, value: [1], lease: lease))
            #expect(try await user.reply(to: .read(key: Self.key)) == reply)
            #expect(try await user.reply(to: .keepAlive(lease: lease)) == .lease(lease, seconds: 60))
        }

        #expect(try await Self.failure(nobody).description.contains("set POISE_ETCD_USER"))
        let guest = EtcdSettings.Login(user: "guest", passwordFile: password)
        let forbidden = try await Self.failure(Self.client([server.endpoint], login: guest))
        #expect(forbidden.description.contains("permission denied; let the user POISE_ETCD_USER read and write"))
        try DurableFile(path: password).write(Array("wrong word".utf8))
        let wrong = try await Self.failure(Self.client([server.endpoint], login: login))
        #expect(wrong.description.contains("check POISE_ETCD_USER and POISE_ETCD_PASSWORD_FILE"), "\(wrong)")
        #expect(!wrong.description.contains("wrong word") && !forbidden.description.contains("secret word"))
    }

    @Test func aServerThatForgotItsTokensIsLoggedInAtAgain() async throws {
        let server = try EtcdServer()
        try await Self.ready(Self.client([server.endpoint]), server)
        try await Self.enableUsers(at: server.endpoint)
        let password = "\(server.directory)/password"
        try DurableFile(path: password).write(Array("secret word".utf8))
        let user = Self.client([server.endpoint], login: EtcdSettings.Login(user: "poise", passwordFile: password))
        #expect(try await user.reply(to: .read(key: Self.key)) == .entry(nil))
        server.kill()
        try server.start()
        try await Self.ready(user, server)
    }
}
