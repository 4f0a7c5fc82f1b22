import ArgumentParser
import Contracts
import Identity
import PlannerDocuments
import Runtime

struct InviteCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "invite",
        abstract: "Invite a new node to join the cluster.",
        discussion: """
            Prints an invitation, one line of text. Start the new node with it (POISE_INVITATION), with the name given here \
            (POISE_NAME), with the POISE_SITE and POISE_OPERATOR of the other nodes, and with one of them in POISE_PEERS.

            An invitation works once. Until then anybody who has it can join the cluster: treat it as a password.
            """)

    @Argument(help: "The name of the new node, its POISE_NAME.") var name: String
    @Option(help: ArgumentHelp("How long the invitation is valid, 1 to 720 hours.", valueName: "hours")) var hours = 24
    @Flag(
        help:
            "First remove the silent node of this name, whose SD card was replaced or rewritten. Its apps wait for their data."
    )
    var replace = false
    @Flag(help: "With --replace, while a node has version 0.4: also if the old node's apps must start empty.")
    var yes = false
    @Flag(
        help:
            "The new device only votes, so that a cluster of two can lose one. It runs no apps, and may be any 64-bit Linux with Docker."
    )
    var witness = false
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions

    func validate() throws {
        guard (1...720).contains(hours) else { throw ValidationError("--hours is 1 to 720.") }
    }

    func run() async throws {
        guard SiteSettings.isName(name) else {
            throw InputError("`\(name)` can't be the name of a node", "allowed are \(SiteSettings.nameRule)")
        }
        let client = try OperatorClient(operatorOptions, common)
        if replace { try await removeOldNode(client) }
        let head = try await client.head()
        guard !head.members.contains(where: { $0.name == name }) else {
            throw InputError(
                "the cluster \(head.site) already has a node \(name)",
                "choose another name. If that device has a new SD card, run: poise invite \(name) --replace")
        }
        guard head.members.count < Self.deviceLimit else {
            throw InputError(
                "the cluster \(head.site) has \(head.members.count) devices, and a cluster can have \(Self.deviceLimit)",
                "dismiss one that is lost (poise dismiss), or found a second cluster")
        }
        guard head.height > 0 else {
            // Block time begins with the first block.
            throw InputError(
                "the cluster has no block yet, so the invitation would have expired", "try again in some seconds")
        }
        let (seed, key) = try SigningKey.create()
        let invitation = Invitation(
            genesis: head.genesis, site: head.site, height: head.height, head: head.id,
            members: .members(head.members), name: name, expires: head.time + Int64(hours) * 3_600_000,
            key: key.publicKey)
        let signature = client.key.sign(invitation.signedBytes)
        let members = head.members.prefix(InvitationToken.memberLimit).map(\.id)
        print(InvitationToken(invitation: invitation, signature: signature, seed: seed, members: members).text)
    }

    /// The size up to which planning and snapshots are tested.
    private static let deviceLimit = 200

    /// Does nothing if there is none, so that the command can be repeated.
    private func removeOldNode(_ client: OperatorClient) async throws {
        let head = try await client.head()
        let nodes: [NodeStatus] = try await client.planner.nodes()
        guard let old = nodes.first(where: { $0.name == name }) else { return }
        let hasQuorum = try await client.hasQuorum()
        // With a quorum, the chain knows also of a device that this one can't reach.
        guard !old.reachable, old.absent || !hasQuorum else {
            throw InputError(
                "\(name) still answers, or did some seconds ago",
                "switch it off and run this again. To move its apps away before: poise drain \(name)")
        }
        let loss = try await DataLoss(of: [name], client.planner)
        if hasQuorum {
            try await client.send(.replace(old.id), for: head)
            for line in loss.lines(isGivenUp: false) { Console.show(line) }
        } else {
            guard yes || !loss.wouldBeGivenUp else {
                for line in loss.lines(isGivenUp: true) { Console.show(line) }
                throw InputError(
                    "there is no quorum without \(name), so its apps can't wait for their data, and nothing was changed",
                    "add --yes to let them start empty, or from their standbys")
            }
            _ = try await RecoverCommand.parse(["--without", name, "--yes", "--start-empty"]).recover(client)
        }
        Console.show("the old \(name) is no member any more")
    }
}
