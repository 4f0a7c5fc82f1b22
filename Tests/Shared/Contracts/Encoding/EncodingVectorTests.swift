import Contracts
import Identity
import Machine
import TestSupport
import Testing

/// The vectors of docs/internals/encodings.md, which another implementation computed: that page and this code must agree.
@Suite struct EncodingVectorTests {
    /// The bytes under each heading of the page.
    private let vectors: [String: [UInt8]]

    init() throws {
        var vectors: [String: [UInt8]] = [:]
        var (name, isInside) = ("", false)
        for line in try documentation("internals/encodings.md").split(separator: "\n") {
            if line.hasPrefix("### ") { name = String(line.dropFirst(4)) }
            if line.hasPrefix("```") {
                isInside.toggle()
            } else if isInside {
                vectors[name, default: []] += try #require(Hex.decode(String(line)), "\(name)")
            }
        }
        self.vectors = vectors
    }

    private func vector(_ name: String) throws -> [UInt8] { try #require(vectors[name], "\(name)") }

    private let keys = [0, 32, 64, 96].compactMap { first in SigningKey(seed: Array(first..<first + 32)) }
    private let site = Digest(of: Array("home".utf8), domain: "poise/site/1")
    private let block = Digest(of: Array("block".utf8), domain: "x")

    private var report: Report {
        Report(
            name: "pi1", gossipAddress: "10.0.0.1:7700", migratorAddress: "10.0.0.1:7701",
            vrf: keys[0].vrf.publicKey, migratorKey: keys[1].publicKey,
            load: LoadMatrix(
                timestamp: 1_767_225_600_000, device: Score(cpu: 250_000, ram: 500_000, network: 0),
                apps: [AppScore(app: "counter", incarnation: 7, score: Score(cpu: 150_000, ram: 1_000))],
                services: [AppScore(app: "gossip", incarnation: 0, score: Score(cpu: 1, ram: 2, disk: 3, network: 4))],
                capacity: Capacity(
                    cpuMillicores: 4_000, ramBytes: 8 << 30, diskBytesPerSecond: 40 << 20,
                    networkBytesPerSecond: 125_000_000),
                facts: Facts(
                    architecture: "aarch64", kernel: "6.12.0", engineVersion: "28.0.1", storageDriver: "overlay2",
                    checkpoints: true, pageSize: 16_384, labels: ["floor": "2", "camera": ""],
                    paths: ["/dev/i2c-1", "/dev/video0"],
                    hostNetwork: true, features: ProcessorFeatures(["aes", "crc32", "atomics"]))))
    }

    /// As version 0.4 and older have written it.
    private var genesis: Genesis {
        var genesis = Genesis(
            site: "home", operatorKey: keys[2].publicKey,
            parameters: SiteParameters(strategy: "paper", quorum: .byzantine),
            members: zip(keys, ["pi1", "pi2"]).map { Member(id: $0.nodeID, name: $1, vrf: $0.vrf.publicKey) })
        genesis.format = nil
        return genesis
    }

    @Test func genesisThatNamesItsFormat() throws {
        var named = genesis
        named.format = 6
        #expect(named.signedBytes == (try vector("genesis with its format, signed")))
        #expect(try Genesis(encoded: named.encoded) == named)
        #expect(throws: ByteCodingError.newerFormat(6, limit: 5)) { try Genesis(encoded: named.encoded, upTo: 5) }
    }

    @Test func reportAndMessage() throws {
        #expect(report.encoded == (try vector("report")))
        let key = keys[0]
        let signed = SignedMessage.signedBytes(site: site, kind: .report, sequence: 1_001, payload: report.encoded)
        #expect(signed == (try vector("message, signed")))
        let message = SignedMessage(
            kind: .report, sender: key.nodeID, sequence: 1_001, payload: report.encoded, signature: key.sign(signed))
        #expect(message.encoded == (try vector("message, sent")))
        let read = try SignedMessage(encoded: try vector("message, sent"))
        #expect(read.sender.verifies(read.signature, of: read.signedBytes(site: site)))
        #expect(try Report(encoded: read.payload.bytes) == report)
    }

    @Test func genesisVoteAndProposal() throws {
        #expect(genesis.signedBytes == (try vector("genesis, signed")))
        let vote = Vote(genesis: genesis.hash, height: 42, round: 1, step: .precommit, block: block)
        #expect(vote.encoded == (try vector("vote")))
        #expect(keys[0].sign(vote.encoded).bytes == (try vector("vote, signature")))
        let none = Vote(genesis: genesis.hash, height: 42, round: 1, step: .prevote, block: nil)
        #expect(none.encoded == (try vector("vote, for no block")))
        let proposal = Proposal(genesis: genesis.hash, height: 42, round: 3, validRound: -1, block: block)
        #expect(proposal.encoded == (try vector("proposal")))
    }

    @Test func draws() throws {
        let first = ChainSeed.initial(genesis: genesis.hash)
        let alpha = VRFInput(genesis: genesis.hash, height: 1, seed: first).encoded
        #expect(alpha == (try vector("draw")))
        let proof = keys[0].vrf.prove(alpha)
        #expect(proof.bytes == (try vector("draw, proof")))
        let output = try #require(keys[0].vrf.publicKey.output(of: proof, for: alpha))
        #expect(output.bytes == (try vector("draw, output")))
        let next = ChainSeed.next(after: first, output)
        #expect(next.bytes == (try vector("draw, next seed")))
        let members = (1...7 as ClosedRange<UInt8>).map { NodeID(unchecked: [UInt8](repeating: $0, count: 32)) }
        #expect(Rotation.order(members, seed: next).flatMap(\.bytes) == (try vector("turns")))
    }

    @Test func transactions() throws {
        let app = AppSpecification(
            name: "web", image: "nginx:1", command: ["nginx", "-g"], environment: ["B": "", "A": "1"],
            volumes: [VolumeMount(kind: .volume, source: "data", target: "/data")],
            ports: [PortMapping(published: 8_080, target: 80)], publishing: .host, restart: .always, cpuMillicores: 500,
            memoryBytes: 64 << 20, hostname: "web", workingDirectory: "/srv",
            isolated: .freeze, recovery: .fresh,
            constraints: [
                PlacementConstraint(.label("floor"), "2"), PlacementConstraint(.hostname, isEqual: false, "pi1"),
            ], devices: [DeviceMapping(source: "/dev/video0", target: "/dev/video1", permissions: "rw")])
        func order(_ sequence: UInt64, _ act: Order.Action) -> Order {
            Order(genesis: genesis.hash, sequence: sequence, action: act)
        }
        let submit = order(
            1_767_225_600_000_000, .submit([SubmittedApp(specification: app, preferredNode: keys[1].nodeID)]))
        #expect(submit.signedBytes == (try vector("order, submit")))
        let signed = SignedOrder(order: submit, signature: keys[2].sign(submit.signedBytes))
        #expect(Transaction.order(signed).encoded == (try vector("transaction, order")))
        #expect(keys[2].publicKey.verifies(signed.signature, of: try vector("order, submit")))
        let cache = AppSpecification(
            name: "cache", image: "redis:8",
            volumes: [VolumeMount(kind: .tmpfs, source: "", target: "/run", options: "exec")], restart: .unlessStopped)
        let newer = order(8, .submit([SubmittedApp(specification: cache, preferredNode: nil)]))
        #expect(newer.signedBytes == (try vector("order, submit an app of format 2")))
        #expect(try Order(encoded: newer.encoded) == newer)
        #expect(order(2, .remove(app: "web")).encoded == (try vector("order, remove")))
        #expect(order(3, .dismiss(keys[1].nodeID)).encoded == (try vector("order, dismiss")))
        let configure = order(4, .configure(SiteParameters(quorum: .byzantine), from: 100))
        #expect(configure.encoded == (try vector("order, configure")))
        #expect(order(5, .move(app: "web", to: keys[1].nodeID)).encoded == (try vector("order, move")))
        #expect(order(6, .drain(keys[1].nodeID)).encoded == (try vector("order, drain")))
        #expect(order(7, .undrain(keys[1].nodeID)).encoded == (try vector("order, undrain")))
        let receipt = Receipt(
            app: "web", incarnation: 9, outcome: .refused, reason: "no room",
            transfer: TransferMeasurement(bytes: 1 << 20, milliseconds: 250))
        #expect(Transaction.receipt(receipt).encoded == (try vector("transaction, receipt")))
    }

    @Test func whatFormat2HasAdded() throws {
        func order(_ sequence: UInt64, _ act: Order.Action) -> [UInt8] {
            Order(genesis: genesis.hash, sequence: sequence, action: act).encoded
        }
        #expect(order(9, .restart(app: "web")) == (try vector("order, restart")))
        let rights = Delegation(
            key: keys[3].publicKey, name: "phone", actions: [.move, .restart], expires: 1_767_225_660_000)
        #expect(order(10, .delegate(rights)) == (try vector("order, delegate")))
        #expect(order(11, .alert(["one", "two"])) == (try vector("order, alert")))
        let image = ImageDigests(content: block, registry: "sha256:" + String(repeating: "12", count: 32))
        #expect(order(12, .update(app: "web", image: image)) == (try vector("order, update")))
        let viewer = Transaction.viewer(Viewer(id: block, name: "phone", expires: 1_767_225_660_000))
        #expect(viewer.encoded == (try vector("transaction, viewer")))
        let notices = Transaction.notices(
            Notices(all: [Notice(id: "silent/attic", isOver: false), Notice(id: "disk/attic", isOver: true)]))
        #expect(notices.encoded == (try vector("transaction, notices")))
        for transaction in [viewer, notices] { #expect(try Transaction(encoded: transaction.encoded) == transaction) }
    }

    @Test func whatFormat3HasAdded() throws {
        let node = keys[1].nodeID
        let orders = [
            "order, move by a restart": Order(
                genesis: genesis.hash, sequence: 13, action: .move(app: "web", to: node, restarts: true)),
            "order, drain with restarts": Order(
                genesis: genesis.hash, sequence: 14, action: .drain(node, restarts: true)),
            "order, exchange data": Order(
                genesis: genesis.hash, sequence: 15,
                action: .data(
                    .exchange(
                        DataExchange(id: 7, node: node, data: [DataName(kind: .volume, name: "db")], homes: [node])))),
            "order, exchange jointly": Order(
                genesis: genesis.hash, sequence: 15,
                action: .data(
                    .exchangeJointly(
                        JointExchange(
                            exchanges: [
                                DataExchange(id: 7, node: node, data: [DataName(kind: .volume, name: "db")], homes: [])
                            ],
                            apps: ["web"], versions: [])))),
            "order, transfer data": Order(
                genesis: genesis.hash, sequence: 15,
                action: .data(
                    .transfer(
                        DataTransfer(
                            id: 7, data: [DataName(kind: .volume, name: "db")], source: node, target: node,
                            newName: DataName(kind: .volume, name: "new"))))),
            "order, start anew": Order(
                genesis: genesis.hash, sequence: 15,
                action: .data(.startAnew(apps: ["web"], without: [DataName(kind: .volume, name: "db")], on: node))),
            "order, settle a loss": Order(
                genesis: genesis.hash, sequence: 15, action: .data(.settleLoss(app: "web", device: "pi2"))),
            "order, delete data": Order(
                genesis: genesis.hash, sequence: 15,
                action: .data(
                    .delete(
                        DeletionOrder(
                            data: [DataName(kind: .image, name: "web")], sparesSingleFiles: true,
                            appsWithSingleFiles: ["web"])))),
            "order, claim data": Order(
                genesis: genesis.hash, sequence: 15,
                action: .data(.claim([DataName(kind: .folder, name: "/srv/a")], on: node))),
            "order, of the operator's series": Order(
                genesis: genesis.hash, series: .operator, sequence: 17, action: .undrain(node)),
            "order, address": Order(
                genesis: genesis.hash, sequence: 19, action: .address(IPv4Address("192.168.7.100"))),
            "order, remove together": Order(
                genesis: genesis.hash, sequence: 23, action: .removeTogether(apps: ["db", "web"])),
            "order, rollback": Order(
                genesis: genesis.hash, sequence: 20, action: .care(.rollBack(app: "web", withData: true))),
            "order, operator keys": Order(
                genesis: genesis.hash, sequence: 22,
                action: .operators(
                    OperatorKeys(
                        generation: 1,
                        valid: [OperatorKey(key: genesis.operatorKey, name: "a", secrets: Base64Bytes([7]))], theft: "b"
                    ))),
            "order, revert": Order(
                genesis: genesis.hash, sequence: 20, action: .care(.revert(Reversion(versions: [7], scope: .all)))),
            "order, settings of care": Order(
                genesis: genesis.hash, sequence: 21,
                action: .care(
                    .settings(
                        CareSettings(
                            target: BackupTarget(name: "a", device: "b", access: "c"),
                            clock: SiteClock(name: "d", changes: [.init(from: 0, offset: 60)]))))),
            "order, stop": Order(genesis: genesis.hash, sequence: 18, action: .run(.stop, apps: ["web"], timeout: 5)),
            "order, replace": Order(genesis: genesis.hash, sequence: 16, action: .replace(node)),
        ]
        for (name, order) in orders {
            #expect(try Order(encoded: vector(name)) == order)
            #expect(order.encoded == (try vector(name)))
            #expect((order.delegable?.contains(.restart) == true) == (order.sequence < 15))
        }
        let result = ChoreResult(kind: .backup, subject: "web", number: 7, failure: "full", companions: ["db"])
        #expect(Transaction.chore(result).encoded == (try vector("transaction, chore")))
        let call = Call(node: node, cause: .silenceSinceStart)
        #expect(Transaction.call(call).encoded == (try vector("transaction, call")))
        #expect(SiteParameters(quietInterval: 60_000, voters: 7).encoded == (try vector("parameters, quiet")))
        let receipts = [
            "transaction, lasting refusal": Receipt(
                app: "web", incarnation: 9, outcome: .refused, reason: "io_uring", isLasting: true,
                memoryLoss: "it ended"),
            "transaction, late copy": Receipt(app: "web", incarnation: 9, outcome: .copyDelayed, reason: "slow"),
            "transaction, condition": Receipt(
                app: "web", incarnation: 9, outcome: .condition,
                condition: AppCondition(kind: .outOfMemory, count: 3, exitCode: 137)),
        ]
        for (name, receipt) in receipts {
            #expect(Transaction.receipt(receipt).encoded == (try vector(name)))
            #expect(try Transaction(encoded: vector(name)) == .receipt(receipt))
            #expect(throws: ByteCodingError.self) { try Transaction(encoded: vector(name), upTo: 2) }
        }
    }

    @Test func slowness() throws {
        #expect(Slowness(causes: [.disk, .docker]).encoded == (try vector("slowness")))
        let encoded = try vector("transaction, call after a delay")
        guard case .call(let call) = try Transaction(encoded: encoded) else { throw Problem(500, "no-call", "") }
        #expect(call.cause == .delay && Transaction.call(call).encoded == encoded)
        #expect(throws: ByteCodingError.self) { try Transaction(encoded: encoded, upTo: 3) }
    }

    @Test func storageAndItsBudget() throws {
        let storage = DeviceStorage(
            sizes: [AppSize(app: "web", megabytes: 1_200)], fullDisks: [DiskUsage(path: "/srv", percent: 97)],
            hasMissedChange: true)
        #expect(storage.encoded == (try vector("storage")))
        #expect(try SiteParameters(encoded: vector("parameters, with a budget")) == SiteParameters(moveBudget: 500))
        let lost = Transaction.receipt(Receipt(app: "web", incarnation: 9, outcome: .copyLost))
        #expect(lost.encoded == (try vector("transaction, lost standby")))
        #expect(throws: ByteCodingError.self) { try Transaction(encoded: lost.encoded, upTo: 3) }
    }

    @Test func changesOfMembers() throws {
        #expect(Transaction.leave(since: 7).encoded == (try vector("transaction, leave")))
        let renewed = Member(id: keys[3].nodeID, name: "pi1", vrf: keys[3].vrf.publicKey)
        let proven = KeyRotation.provenBytes(keys[0].nodeID, member: renewed, in: genesis.hash)
        let rotation = KeyRotation(member: renewed, proof: keys[3].sign(proven))
        #expect(Transaction.rotation(rotation).encoded == (try vector("transaction, key rotation")))
        var members = ByteWriter()
        members.list(genesis.members)
        let invitation = Invitation(
            genesis: genesis.hash, site: "home", height: 42, head: block,
            members: Digest(of: members.bytes, domain: "poise/members/2"), name: "pi3", expires: 1_767_225_660_000,
            key: keys[3].publicKey)
        #expect(invitation.signedBytes == (try vector("invitation")))
        let member = Member(id: keys[1].nodeID, name: "pi3", vrf: keys[1].vrf.publicKey)
        let join = Join(
            invitation: invitation, signature: keys[2].sign(invitation.signedBytes), member: member,
            proof: keys[3].sign(Join.provenBytes(invitation, member)))
        #expect(Transaction.join(join).encoded == (try vector("transaction, join")))
        let votes = [block, nil].map { block in
            let vote = Vote(genesis: genesis.hash, height: 42, round: 1, step: .precommit, block: block)
            return SignedVote(voter: keys[0].nodeID, vote: vote, signature: keys[0].sign(vote.encoded))
        }
        let evidence = try #require(Evidence(votes[0], votes[1]))
        #expect(Transaction.evidence(evidence).encoded == (try vector("transaction, evidence")))
        let token = InvitationToken(
            invitation: invitation, signature: join.signature, seed: keys[3].seed, members: [keys[0].nodeID])
        #expect(try InvitationToken(text: token.text) == token)
        #expect(throws: ByteCodingError.self) { try InvitationToken(text: token.text.dropLast(2) + "zz") }
    }

    @Test func kindsKeepTheirNumbers() {
        #expect(
            MessageKind.allCases.map { "\($0.rawValue) \($0.name)" }.joined(separator: ", ")
                == "1 report, 2 leave, 3 genesis, 4 election, 5 status, 6 proposal, 7 vote, 8 blocks, 9 transaction, "
                + "10 snapshot")
        #expect(MessageKind.allCases.allSatisfy { MessageKind(name: $0.name) == $0 })
        #expect(MessageKind(name: "Report") == nil && MessageKind(rawValue: 0) == nil)
    }
}
