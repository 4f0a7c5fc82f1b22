import ArgumentParser
import Contracts
import Identity
import PlannerAPI
import PlannerDocuments
import Runtime

struct InviteCommand: StagedCommand {
    static let configuration = CommandConfiguration(
        commandName: "invite",
        abstract: "Invite a new node to join the cluster.",
        discussion: """
            `poise invite` prints a join command, which installs Poise with an invitation. Run that command on the new \
            device within an hour. With --card you type nothing on the new device.

            An invitation works once. Until then anybody who has it can join the cluster: treat it as a password.
            """)

    /// A card may lie in a drawer for some days.
    private static let (usualHours, cardHours) = (24, 7 * 24)

    @Argument(help: "The name of the new node, its POISE_NAME.") var name = ""
    @Option(
        help: ArgumentHelp(
            "Write the installer and the invitation onto a newly flashed card, whose boot partition is this folder on "
                + "this computer. The device joins at its first boot, within 7 days unless you give --hours. With - "
                + "the files are printed as a tar archive.", valueName: "folder"))
    var card: String?
    @Option(
        help: ArgumentHelp("With --card: the installer for a device with another CPU architecture.", valueName: "file"))
    var installer: String?
    @Flag(
        help: """
            Print only the invitation, for services that run without the installer. Start them with it as \
            POISE_INVITATION, with this POISE_NAME, with the POISE_SITE and POISE_OPERATOR of the other nodes, and \
            with one of them in POISE_PEERS.
            """)
    var token = false
    @Option(help: ArgumentHelp("How long the invitation is valid, 1 to 720 hours. Default: 24.", valueName: "hours"))
    var hours: Int?
    @Flag(
        help: """
            First remove the silent node of this name, whose SD card was replaced or rewritten. Its apps \
            wait for their data.
            """
    )
    var replace = false
    @Flag(help: "With --replace, while a node has version 0.4: also if the old node's apps must start empty.")
    var yes = false
    @Flag(
        help: """
            The new device only votes, so that a cluster of two can lose one. It runs no apps, and may be \
            any 64-bit Linux with Docker.
            """
    )
    var witness = false
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions

    func validate() throws {
        guard (1...720).contains(hours ?? 1) else { throw ValidationError("--hours is 1 to 720.") }
        guard !token || card == nil else { throw ValidationError("--token can't be used with --card.") }
    }

    /// Nil without `--card`.
    var cardRequest: CardRequest? { get throws(Failure) { try CardRequest(folder: card, installer: installer) } }

    func run(_ invocation: Invocation) async throws {
        guard SiteSettings.isName(name) else {
            throw Failure(
                "use: poise invite NAME [--card FOLDER] [--replace] [--witness]. The name has 1 to 63 of a-z, 0-9 and "
                    + "hyphens, with no hyphen at either end")
        }
        let request = try cardRequest
        try Installation.needKey(try operatorOptions.file(common))
        guard !token else { return print(try await makeToken()) }
        let offer = try InstallerOffer(for: name, isWitness: witness)
        guard let request else { return try await offer.printJoinCommand(makeToken) }
        try await offer.put(onCard: request, inClient: invocation.handover.card, makeToken)
    }

    /// With `--replace`, this also removes the old device.
    private func makeToken() async throws -> String {
        let hours = hours ?? (card == nil ? Self.usualHours : Self.cardHours)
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
                "the cluster \(head.site) has \(head.members.count) devices, and a cluster can have "
                    + "\(Self.deviceLimit)",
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
        return InvitationToken(invitation: invitation, signature: signature, seed: seed, members: members).text
    }

    /// The size up to which planning and snapshots are tested.
    private static let deviceLimit = 200

    /// Does nothing if there is none, so that the command can be repeated.
    private func removeOldNode(_ client: OperatorClient) async throws {
        let head = try await client.head()
        let nodes: [NodeStatus] = try await client.planner.nodes()
        guard let old = nodes.first(where: { $0.name == name }) else { return }
        let hasQuorum = try await client.planner.hasQuorum()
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
                    "there is no quorum without \(name), so its apps can't wait for their data, and "
                        + "nothing was changed",
                    "add --yes to let them start empty, or from their standbys")
            }
            _ = try await ClusterRecovery(lost: [name], yes: true, startEmpty: true).recover(client)
        }
        Console.show("the old \(name) is no member any more")
    }
}
