import ArgumentParser
import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime

struct DismissCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "dismiss",
        abstract: "Remove a lost or broken node from the cluster.",
        discussion: """
            The node can't vote any more. Its apps fail over to their standbys. An app without a standby waits for \
            `poise restore` if it has a backup, and otherwise starts with empty volumes. If the node still works, run \
            `planner leave` on it instead, so that its apps move with their memory and data. If the node gets a new SD \
            card, use `planner invite NAME --replace`, so that its apps wait for their data.

            With --stolen the command also revokes all operator keys, gives this device a new one, and replaces the \
            cluster's secret, the password of new backups, the certificate authority, and the access of browsers and \
            programs. Apps keep running. At the end the command lists the passwords that you must change. It is safe \
            to repeat.
            """)

    @Argument(help: "The node's name.") var name: String
    @Flag(help: "Somebody else has the device or its disk: replace all that it knew.") var stolen = false
    @Flag(name: .shortAndLong, help: "Don't ask before --stolen.") var yes = false
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions

    func run() async throws {
        let client = try OperatorClient(operatorOptions, common)
        let head = try await client.head()
        guard stolen else {
            try await dismiss(client)
            if head.operatorKeys.contains(where: { $0.name == name }) {
                Console.show("note: its operator key is still valid: poise operator remove \(name)")
            }
            return
        }
        guard head.canRevokeKeys else {
            throw InputError(
                "--stolen needs version 0.3 on all devices",
                "dismiss the device without it, upgrade the others, and run this again")
        }
        guard try await client.planner.ownName() != name else {
            throw InputError("this device is \(name)", "run this on another one")
        }
        let shown = Table.printable(String(name.prefix(80)))
        let question =
            head.members.contains { $0.name == name }
            ? "Dismiss \(shown), and replace all keys?"
            : "No device of the cluster is called \(shown). Replace all keys anyway?"
        guard AppSpecification.isValid(name: name), head.operators?.theft == name || yes || Console.confirms(question)
        else {
            throw InputError("nothing was changed", "the devices are \(head.members.names). Answer yes, or add --yes")
        }
        var theft = Theft(of: name, client)
        try await theft.respond { client in
            // The order of an interrupted run may have arrived meanwhile.
            if try await client.head().members.contains(where: { $0.name == name }) { try await dismiss(client) }
        }
    }

    private func dismiss(_ client: OperatorClient) async throws {
        let head = try await client.head()
        let apps: [AppStatus] = try await client.planner.apps()
        let member = try head.member(named: name)
        for line in try await client.data(on: [name]).lossLines(isGivenUp: true) { Console.show(line) }
        try await client.send(.dismiss(member.id), for: head)
        print("dismissed \(name)")
        for line in MemoryLosses.forecast(apps, without: [name]) { print(line) }
    }
}

extension OperatorClient {
    /// The data whose newest state is on these members.
    func data(on names: [String]) async throws -> [DataStatus] {
        let all: [DataStatus] = try await planner.data()
        return all.filter { names.contains($0.node) && !$0.isLost && $0.networkSource == nil }
    }
}

extension [DataStatus] {
    /// What becomes of each piece when its device is removed.
    ///
    /// - Parameter isGivenUp: whether its apps start empty, and don't wait for it.
    func lossLines(isGivenUp: Bool) -> [String] {
        map { data in
            let (piece, apps) = ("\(data.name) on \(data.node)", data.apps.joined(separator: ", "))
            if let copy = data.copies.first {
                if copy.isCurrent == true { return "\(piece) has a standby in sync on \(copy.node)" }
                return "\(piece) is lost, except for its snapshot on \(copy.node), which is \(copy.age / 1_000) s old"
            }
            guard !apps.isEmpty else { return "\(piece) is lost. No app uses it" }
            if data.savedAt != nil {
                return "\(piece) is lost, but has a backup: \(apps) will wait for `poise restore \(data.apps[0])`"
            }
            return isGivenUp
                ? "\(piece) is given up: \(apps) will start without it"
                : "\(piece) is lost: \(apps) will wait for `poise restore FILE`, or for `poise volumes start-empty APP`"
        }
    }
}
