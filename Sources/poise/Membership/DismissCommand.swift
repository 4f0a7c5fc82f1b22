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
            The node can't vote any more. Its apps fail over to their standbys. An app with data and without a standby \
            waits for `poise restore` or `poise volumes start-empty`. If the node still works, run `poise leave` on \
            it instead, so that its apps move with their memory and data. If the node gets a new SD card, use \
            `poise invite NAME --replace`.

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
        let loss = try await DataLoss(of: [name], client.planner)
        for line in loss.lines(isGivenUp: false) { Console.show(line) }
        // A replacement differs only in that it never gives data up.
        try await client.send(loss.wouldBeGivenUp ? .replace(member.id) : .dismiss(member.id), for: head)
        print("dismissed \(name)")
        for line in MemoryLosses.forecast(loss.restarting(apps), without: [name]) { print(line) }
    }
}

/// What becomes of the data whose newest state is on devices that are removed from the cluster.
struct DataLoss {
    var data: [DataStatus]
    /// The apps with `poise.restart: fresh`.
    var fresh: Set<String> = []
    /// The cluster's.
    var format: UInt32

    /// Whether the cluster's format lets a dismissal or a recovery start apps without data that they need.
    var wouldBeGivenUp: Bool {
        format < SiteFormat.Feature.lostDataIsAwaited.format
            && data.contains { $0.copies.isEmpty && $0.savedAt == nil && !isDispensable($0) }
    }

    private func isDispensable(_ data: DataStatus) -> Bool { !data.apps.isEmpty && fresh.isSuperset(of: data.apps) }

    /// Without the apps that will wait for their data.
    func restarting(_ apps: [AppStatus]) -> [AppStatus] {
        let waiting = data.filter { $0.copies.isEmpty && !isDispensable($0) }.flatMap(\.apps)
        return apps.filter { !waiting.contains($0.name) }
    }

    /// One for each piece.
    ///
    /// - Parameter isGivenUp: whether apps without a standby or a backup start empty, and don't wait.
    func lines(isGivenUp: Bool) -> [String] {
        data.map { data in
            let (piece, apps) = ("\(data.name) on \(data.node)", data.apps.joined(separator: ", "))
            if let copy = data.copies.first {
                if copy.isCurrent == true { return "\(piece) has a standby in sync on \(copy.node)" }
                return "\(piece) is lost, except for its snapshot on \(copy.node), which is \(copy.age / 1_000) s old"
            }
            guard let app = data.apps.first else { return "\(piece) is lost. No app uses it" }
            if isDispensable(data) || isGivenUp && data.savedAt == nil {
                return "\(piece) is given up: \(apps) will start without it"
            }
            return data.savedAt != nil
                ? "\(piece) is lost, but has a backup: \(apps) will wait for `poise restore \(app)`"
                : "\(piece) is lost: \(apps) will wait for `poise restore FILE`, or for `poise "
                    + "volumes start-empty \(app)`"
        }
    }
}

extension DataLoss {
    init(of devices: [String], _ planner: SiteClient) async throws {
        let data = try await planner.data().filter {
            devices.contains($0.node) && !$0.isLost && $0.networkSource == nil
        }
        self.init(data: data, format: try await planner.nodes().map(\.siteFormat).min() ?? SiteFormat.first)
        for name in Set(data.flatMap(\.apps)) where try await planner.specification(of: name)?.recovery == .fresh {
            fresh.insert(name)
        }
    }
}
