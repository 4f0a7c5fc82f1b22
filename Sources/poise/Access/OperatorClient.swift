import Contracts
import Identity
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

/// Sends orders to this node's planner, signed with the operator's key.
struct OperatorClient {
    let planner: SiteClient
    let migrator: LocalClient
    var key: SigningKey

    init(_ options: OperatorOptions, _ common: CommonOptions) throws {
        planner = try SiteClient(common)
        migrator = try LocalClient("migrator", common)
        let file = try options.file(common)
        try Installation.needKey(file)
        key = try file.read()
    }

    /// The end of the chain.
    /// - Throws: ``InputError`` if the site has another operator.
    func head() async throws -> ChainHead {
        let head = try await planner.headAfterStart()
        guard head.revokedKeys?.contains(key.publicKey) != true else {
            throw InputError(
                "this operator key is revoked",
                "run `poise operator add DEVICE` on a device that `poise operator list` names")
        }
        guard head.operatorKeys.contains(where: { $0.key == key.publicKey }) else {
            let valid = head.operatorKeys.map(\.key.description).joined(separator: " or ")
            throw InputError(
                "this is not the operator's key of the cluster \(head.site)",
                "use the key whose public half is \(valid) (--operator-key)")
        }
        return head
    }

    /// Returns when a block holds the order.
    ///
    /// Planner answers after ten seconds in any case. The next block may take longer: on a slow device, or when the
    /// leader was just lost.
    /// So the same order is sent again, which has no further effect.
    /// - Throws: `Problem` from planner, `ServiceUnreachable`.
    func send(_ act: Order.Action, for head: ChainHead, tries: Int = 12) async throws {
        let order = try await planner.nextOrderNumber().order(act, genesis: head.genesis)
        let signed = SignedOrder(order: order, signature: key.sign(order.signedBytes))
        for left in (0..<tries).reversed() {
            do {
                return try await planner.submit(signed)
            } catch let problem as Problem where ["not-committed", "no-answer"].contains(problem.code) && left > 0 {
                if left == tries - 1 { Console.show("waiting: \(problem.detail)") }
            }
        }
    }

    /// Sends an order that the site refuses while one of its apps moves, and waits for that.
    ///
    /// - Parameter limit: nil to wait as long as the move takes.
    func sendAfterMove(_ act: Order.Action, for head: ChainHead, within limit: Duration? = nil) async throws {
        let start = ContinuousClock.now
        var isTold = false
        while true {
            do { return try await send(act, for: head) } catch let problem as Problem
                where problem.code == "app-moving" && limit.map({ .now < start + $0 }) != false
            {
                if !isTold { Console.show("waiting: \(problem.detail)") }
                isTold = true
                try await Task.sleep(for: .seconds(1))
            }
        }
    }

    /// Sends several orders that belong together. Neither Ctrl-C nor a newer planner stops it halfway.
    func changeAsWhole(_ orders: () async throws -> Void) async throws {
        if let version = try? await planner.health().version { try Self.check(plannerVersion: version) }
        try await Interruption.postponed(during: orders)
    }

    /// A command fits its orders to an older cluster beforehand, but can't know a newer one. Releases that differ only
    /// in their last number have the same orders and routes.
    static func check(plannerVersion version: String, own: String = poiseVersion) throws(InputError) {
        func release(_ version: String) -> [Int] { version.split(separator: ".").prefix(2).map { Int($0) ?? 0 } }
        guard release(own).lexicographicallyPrecedes(release(version)) else { return }
        throw InputError(
            "nothing was changed, because this command has version \(own) and planner has \(Table.printable(version))",
            "start the installer of that version on this device again, or use another device")
    }

    /// Removes all of these apps or none. A cluster that is not upgraded yet needs an order for each.
    ///
    /// - Parameter removed: is told each name.
    func remove(_ names: [String], removed: (String) -> Void = { _ in }) async throws {
        let head = try await head()
        if !names.isEmpty, SiteFormat.supports(.jointRemovals, in: head.format ?? SiteFormat.first) {
            try await sendAfterMove(.removeTogether(apps: names), for: head)
            return names.forEach(removed)
        }
        for name in names {
            try await sendAfterMove(.remove(app: name), for: head)
            removed(name)
        }
    }

    /// The header fields of a request that one device carries out once: see `OperatorRequest`.
    ///
    /// - Throws: `Problem` if that device doesn't answer.
    func sign(_ action: String, app: String, arguments: [String], for node: NodeID) async throws
        -> [(name: String, value: String)]
    {
        struct Answer: Decodable { var ticket: String }
        let answer: Answer = try await migrator.send("POST", "/operator/tickets?node=\(node)").decode()
        return try OperatorRequest(node: node, ticket: answer.ticket, action: action, app: app, arguments: arguments)
            .headers(signedWith: key)
    }
}

extension SiteClient {
    /// Whether this device hears enough voters for a block.
    func hasQuorum() async throws -> Bool {
        let voters = try await nodes().filter { $0.voter != false }
        let quorum = Quorum(members: voters.count, rule: try await head().parameters.quorum)
        return voters.count(where: \.reachable) >= quorum.votes
    }

    /// A command may come right after a boot, while planner reads its chain or doesn't listen yet.
    func headAfterStart() async throws -> ChainHead {
        let start = ContinuousClock.now
        var isTold = false
        while true {
            do { return try await head() } catch {
                let isStarting = (error as? Problem)?.code == "starting"
                let patience: Duration = isStarting ? .seconds(120) : error is ServiceUnreachable ? .seconds(5) : .zero
                guard .now < start + patience else { throw error }
                if isStarting, !isTold { Console.show("waiting: \(error)") }
                isTold = isTold || isStarting
                try await Task.sleep(for: .milliseconds(500))
            }
        }
    }
}
