import Contracts
import Glibc
import GossipCore
import Identity
import Logging
import Machine
import Runtime
import Synchronization
import Transport

/// Runs gossip's core with its storage, peers and local readers.
final class GossipService: Sendable {
    typealias Loop = MachineLoop<GossipMachine>

    let node: NodeID
    let store: IdentityStore
    private let key: SigningKey
    let access: AccessControl
    let peers: PeerClient
    let metrics: GossipMetrics
    let loop: Loop
    let timers = Timers<GossipTimer>()
    let readers = Broadcast<FeedMessage>()
    let heartbeats = NewestValue<Heartbeat>()
    let requests = PendingReplies<GossipReply>()
    /// The effects that persist. The core limits their number.
    let writes = AsyncStream.makeStream(of: GossipEffect.self)
    let disk: DiskActivity?
    let log = Logger(label: "gossip")
    private let settings: GossipSettings
    private let feed: FeedReader<LoadMatrix>
    private let migratorKey: Mutex<PublicKey>
    private let migratorFormat = Mutex(SiteFormat.first)
    private let storage = Mutex<DeviceStorage?>(nil)
    /// This device's address and its migrator's key, as the core knows them.
    private let told = Mutex("")
    /// Whether migrator has saved and restored a running program here.
    private let hasRestored = Mutex(false)
    private let migratorLabels = Mutex(MigratorKey(key: .zero, hasRestored: false).labels)
    /// Of apps here, as migrator has found them.
    private let certificates = Mutex<[AppCertificate]>([])
    /// Ends when the site has accepted the device's next key.
    private let ownKey = AsyncStream.makeStream(of: Never.self)

    /// - Throws: what storage throws.
    init(settings: GossipSettings, store: IdentityStore, feed: FeedReader<LoadMatrix>, metrics: GossipMetrics) throws {
        let restored = try store.restore()
        let machine = try GossipMachine(
            key: restored.key,
            configuration: GossipConfiguration(
                name: settings.site.name, site: settings.site.site, reportInterval: settings.reportInterval,
                peers: settings.peers.map(\.description), operatorKey: settings.site.operatorKey),
            sequences: restored.sequences, ledger: restored.ledger, keyGuard: try store.restoreKeyGuard(),
            hasLostRecords: restored.sequences == nil || restored.ledger == nil, epoch: Entropy.seed())
        key = restored.key
        node = key.nodeID
        self.settings = settings
        self.store = store
        migratorKey = Mutex(try store.migratorKey.read { PublicKey($0) } ?? .zero)
        disk = DiskActivity(of: store.sequences.path)
        access = try AccessControl(own: node, store: store.access)
        peers = PeerClient(
            client: .onOneThread(certificate: DeviceCertificate(key, credential: access.join)), access: access)
        self.metrics = metrics
        self.feed = feed
        loop = Loop(machine)
    }

    var tasks: [ServiceTask] {
        [
            ServiceTask("gossip") { [self] in
                // Others learn this device's address when it first asks them who they are.
                tell(ownAddress)
                loop.post(.started)
                loop.post(.founding(access.chain == nil))
                loop.post(.site(access.quietSite))
                if let membership = access.membership { loop.post(.membership(membership)) }
                for address in access.addresses { loop.post(.hinted(address: address)) }
                try await loop.run { [self] in perform($0) }
            },
            ServiceTask("writes to the disk") { [self] in try await performWrites() },
            ServiceTask("monitor's feed") { [self] in try await feed.follow { [self] in receive($0) } },
            ServiceTask("connections to peers") { [peers] in try await peers.endStalledLinks() },
            ServiceTask("own address") { [self] in try await followAddress() },
            ServiceTask("this device's key") { [ownKey, log] in
                for await _ in ownKey.stream {}
                log.notice("the cluster has accepted this device's new key: gossip starts again with it")
                _exit(0)
            },
        ]
    }

    /// Proves this device's key to its clients.
    var certificate: DeviceCertificate { DeviceCertificate(key) }

    /// Monitor knows only that Docker has the runtime which makes checkpoints, and nothing of what apps answer.
    private func receive(_ load: LoadMatrix) {
        var load = load
        load.facts.checkpoints = load.facts.checkpoints && hasRestored.withLock { $0 }
        for (name, value) in migratorLabels.withLock({ $0 }).sorted(by: { $0.key > $1.key }) {
            load.facts.labels[name] = load.facts.labels.count < Facts.labelLimit ? value : nil
        }
        // A witness has no migrator that could hold the format back.
        if load.facts.labels[Facts.witnessLabel] != nil, migratorFormat.withLock({ $0 }) != SiteFormat.newest {
            migratorFormat.withLock { $0 = SiteFormat.newest }
            tellFormats()
        }
        let ending = certificates.withLock { $0 }
        if !ending.isEmpty {
            load.condition = load.condition ?? DeviceCondition()
            load.condition?.certificates = ending
        }
        load.storage = storage.withLock { $0 }
        loop.post(.load(load))
    }

    /// Planner has told which devices may connect.
    func replaceAccess(by new: SiteAccess) throws {
        let join = access.join
        try access.replace(by: new)
        if access.join != join { peers.prove(DeviceCertificate(key, credential: access.join)) }
        if store.hasNewKey(new) { ownKey.continuation.finish() }
        tellFormats()
        loop.post(.founding(new.genesis == nil))
        loop.post(.site(new.quiet))
        loop.post(.membership(Membership(new)))
        for address in access.addresses { loop.post(.hinted(address: address)) }
    }

    /// The device reads a format if all its services do.
    private func tellFormats() {
        let (planner, site) = access.formats
        let migrator = migratorFormat.withLock { $0 }
        loop.post(.formats(newest: min(planner, migrator, SiteFormat.newest), ofSite: site))
    }

    /// Makes another key for this device. It is used once a block has it.
    ///
    /// - Throws: `Problem` 503 if the device is not in a site yet.
    func newKey() throws -> KeyRotation {
        guard let chain = access.chain else { throw Problem(503, "not-founded", "this device is not in a cluster yet") }
        let key = try store.newKey()
        let member = Member(id: key.nodeID, name: settings.site.name, vrf: key.vrf.publicKey)
        return KeyRotation(member: member, proof: key.sign(KeyRotation.provenBytes(node, member: member, in: chain)))
    }

    /// Migrator has told its key.
    func setMigrator(_ migrator: MigratorKey) throws {
        let key = migrator.key
        migratorFormat.withLock { $0 = migrator.newestFormat ?? SiteFormat.first }
        hasRestored.withLock { $0 = migrator.hasRestored ?? true }
        migratorLabels.withLock { $0 = migrator.labels }
        // One that no report can hold would make this device silent.
        storage.withLock { $0 = migrator.storage.flatMap { try? DeviceStorage(encoded: $0.encoded) } }
        certificates.withLock { $0 = migrator.certificates ?? [] }
        tellFormats()
        guard migratorKey.withLock({ $0 }) != key else { return }
        try store.migratorKey.write(key.bytes)
        migratorKey.withLock { $0 = key }
    }

    /// The address at which other devices reach this one; nil while it has no network.
    private var ownAddress: Endpoint? {
        if let chosen = settings.advertise { return chosen }
        // The first device of a site has no peers in its settings.
        let members = access.addresses.compactMap { try? Endpoint(parsing: $0, defaultPort: settings.port) }
        return OwnAddress.find(others: settings.peers + members, name: settings.site.name)
            .map { .tcp(host: $0, port: settings.port) }
    }

    /// Tells the core this device's address and its migrator's key, unless it knows them.
    ///
    /// - Returns: whether both are known.
    @discardableResult
    private func tell(_ own: Endpoint?) -> Bool {
        let key = migratorKey.withLock { $0 }
        guard let own, case .tcp(let name, _) = own else { return false }
        let migrator = Endpoint.tcp(host: name, port: settings.migratorPort)
        let isNew = told.withLock { told in
            defer { told = "\(own) \(key)" }
            return told != "\(own) \(key)"
        }
        if isNew {
            loop.post(.advertise(gossip: own.description, migrator: migrator.description, migratorKey: key))
        }
        return key != .zero
    }

    /// The address may change, for example if the router gives another one.
    private func followAddress() async throws {
        let beacons = BroadcastSocket(port: UInt16(settings.port))
        if beacons == nil { log.warning("UDP port \(settings.port) is taken: peers with new addresses may be missed") }
        while true {
            let own = try await blocking { [self] in ownAddress }
            let isKnown = tell(own)
            if let own, let chain = access.chain {
                broadcastIfNew(own, in: chain)
                let heard = (beacons?.receive() ?? []).compactMap { AddressBeacon.address(in: $0, of: chain) }
                for address in Set(heard) { loop.post(.hinted(address: address)) }
            }
            try await waitForNextCheck(in: isKnown ? .seconds(10) : .milliseconds(500))
        }
    }

    private func broadcastIfNew(_ own: Endpoint, in chain: Digest) {
        guard let known = access.ownAddress, known != own.description, case .tcp(let host, _) = own,
            let address = IPv4Address(host)
        else { return }
        let datagram = AddressBeacon.datagram(of: own.description, in: chain)
        BroadcastSocket(address: address)?.broadcast(datagram, to: UInt16(settings.port))
    }

    /// Tells the site that this end is no loss, and waits up to a second until the peers have that.
    func announceEnd() async {
        loop.post(.phase(.ending))
        let (done, finish) = AsyncStream.makeStream(of: Never.self)
        // Neither is awaited, so that nothing can delay the end.
        Task { [loop] in
            while await loop.read({ $0.isSending }) { try? await Task.sleep(for: .milliseconds(10)) }
            // The last heartbeat must reach migrator.
            try? await Task.sleep(for: .milliseconds(50))
            finish.finish()
        }
        Task {
            try? await Task.sleep(for: .seconds(1))
            finish.finish()
        }
        for await _ in done {}
    }

    // MARK: - For the routes

    /// Sends the core a request and waits for its reply.
    func reply(_ event: @escaping @Sendable (RequestID) -> GossipEvent.Kind) async throws -> GossipReply {
        let answer = try await requests.reply { loop.post(event($0)) }
        if case .problem(let problem) = answer { throw problem }
        return answer
    }

    func view<T: Sendable>(_ read: @escaping @Sendable (GossipMachine, Int64) -> T) async -> T {
        let now = MonotonicClock.nowMilliseconds()
        return await loop.read { read($0, now) }
    }

    /// The kept messages after the cursor, then each new one. The subscription starts between two events, so none is missed.
    func messages(after cursor: String?, kinds: Set<MessageKind>) async -> AsyncStream<FeedMessage> {
        let stream = await loop.read { [readers] machine in
            readers.subscribe(first: machine.feed.lines(after: cursor, kinds: kinds)) {
                kinds.contains($0.message.kind)
            }
        }
        metrics.readers(readers.count)
        return stream
    }

    func health() async -> [String: HealthCheck] {
        var checks = await view { $0.checks(now: $1) }
        checks["monitor"] = feed.check
        return checks
    }
}

extension MachineLoop<GossipMachine> {
    func post(_ kind: GossipEvent.Kind) { send(GossipEvent(now: MonotonicClock.nowMilliseconds(), kind)) }
}
