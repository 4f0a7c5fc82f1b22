import ArgumentParser
import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

struct RecoverCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover",
        abstract: "Continue without lost nodes, when the others are too few for a quorum.",
        discussion: """
            Run this on one of the remaining nodes. The chain continues after its last block, with the remaining nodes \
            only. Apps of the lost nodes fail over to their standbys. An app with data and without a standby waits \
            for `poise restore` or `poise volumes start-empty`. The recovery stays visible in the chain.

            Use this command only if the lost nodes never come back. While one of them may return, wait. If they still \
            run somewhere and made blocks of their own, those blocks are discarded. A lost node that appears again \
            stops its apps and can't vote.
            """)

    @Option(help: ArgumentHelp("The names of the lost nodes, separated by commas.", valueName: "names"))
    var without: String
    @Option(
        help: "The quorum of the remaining nodes: crash or byzantine. By default byzantine for four nodes and more.")
    var quorum: String?
    @Flag(
        help: """
            Also if a lost node still answers, or if there is a quorum that has not made a block for half a minute.
            """)
    var force = false
    @Flag(help: "Don't ask for confirmation.") var yes = false
    @Flag(help: "While a node has version 0.4: also if apps without a standby or a backup must start empty.")
    var startEmpty = false
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions

    private var lost: [String] {
        without.split(separator: ",").map { $0.filter { $0 != " " } }
    }

    func validate() throws {
        guard quorum.map({ QuorumRule(rawValue: $0) != nil }) ?? true else {
            throw ValidationError("--quorum is crash or byzantine.")
        }
        guard !lost.isEmpty else { throw ValidationError("--without names no node. Example: --without cellar,roof") }
    }

    func run() async throws {
        let recovery = ClusterRecovery(lost: lost, quorum: quorum, force: force, yes: yes, startEmpty: startEmpty)
        let genesis = try await recovery.recover(try OperatorClient(operatorOptions, common))
        print("\(genesis.site) continues as chain \(genesis.hash)")
    }
}

/// Continues the chain without lost nodes. Its properties are the options of ``RecoverCommand``.
struct ClusterRecovery {
    var lost: [String]
    var quorum: String?
    var force = false
    var yes: Bool
    var startEmpty: Bool

    /// Returns when the remaining nodes have committed a block.
    func recover(_ client: OperatorClient) async throws -> Genesis {
        let head = try await client.head()
        if let name = lost.first(where: { !SiteSettings.isName($0) }) {
            throw InputError("`\(name)` can't be the name of a node", "the nodes are \(head.members.names)")
        }
        let draft: RecoveryDraft = try await client.planner.recoveryDraft(without: lost, quorum: quorum, force: force)
        let genesis = try Genesis(encoded: draft.encoded.bytes)
        guard genesis == expectedGenesis(head, lost) else {
            throw InputError("the chain has changed in the meantime", "run the command again")
        }
        show(genesis, head, lost)
        let loss = try await DataLoss(of: lost, client.planner)
        let restarting = loss.restarting(try await client.planner.apps())
        for line in MemoryLosses.forecast(restarting, without: lost) + loss.lines(isGivenUp: loss.wouldBeGivenUp) {
            Console.show(line)
        }
        guard startEmpty || !loss.wouldBeGivenUp else {
            throw InputError(
                "not all devices were upgraded, so apps can't wait for this data, and nothing was changed",
                "add --start-empty. Afterwards `poise restore FILE --replace APP` still brings a backup file back")
        }
        guard yes || Console.confirms("Continue without \(lost.joined(separator: ", "))?") else {
            throw InputError(
                "nothing was changed",
                "answer yes, or use --yes if there is no terminal")
        }
        let signature = client.key.sign(genesis.signedBytes)
        guard
            let recovery = Recovery(genesis: genesis, signature: signature, endorsements: client.endorsements(in: head))
        else {
            throw InputError("planner sent no recovery", "`poise version` must show one version for all")
        }
        try await client.planner.recover(recovery, force: force)
        try await waitForBlock(after: head.height, client.planner)
        return genesis
    }

    /// Computed here too, so that the operator signs nothing but what this command shows.
    private func expectedGenesis(_ head: ChainHead, _ lost: [String]) -> Genesis {
        var genesis = Genesis(
            site: head.site, operatorKey: head.operatorKey, parameters: head.parameters, network: head.network,
            members: head.members.filter { !lost.contains($0.name) },
            predecessor: Predecessor(
                genesis: head.genesis, height: head.height, head: head.id, stateRoot: head.stateRoot))
        genesis.parameters.quorum = quorum.flatMap(QuorumRule.init) ?? .standard(members: genesis.members.count)
        return genesis
    }

    private func show(_ genesis: Genesis, _ head: ChainHead, _ lost: [String]) {
        let quorum = genesis.quorum
        Console.show(
            """
            cluster     \(genesis.site), chain \(head.genesis.short)
            last block  \(head.height) \(head.id.short)
            lost        \(lost.joined(separator: ", "))
            remaining   \(genesis.members.names)
            quorum      \(quorum.votes) of \(quorum.members) (\(quorum.rule.rawValue))
            """)
    }

    private func waitForBlock(after height: UInt64, _ planner: SiteClient) async throws {
        Console.show("The recovery is signed. Waiting for the first block of the remaining nodes.")
        let deadline = ContinuousClock.now + .seconds(90)
        var failure = ""
        while .now < deadline {
            do {
                let head: ChainHead = try await planner.head()
                if head.height > height { return Console.show("Block \(head.height) is committed.") }
                failure = ""
            } catch  where !(error is CancellationError) {
                // The recovery stays valid while planner doesn't answer.
                failure = ". This node's planner doesn't answer: \(error)"
            }
            try await Task.sleep(for: .milliseconds(500))
        }
        throw Problem(
            504, "no-block",
            "there was no new block within 90 s: run `poise doctor` on the remaining nodes to see why\(failure)")
    }
}
