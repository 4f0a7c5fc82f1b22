import ArgumentParser
import Contracts
import Identity
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

struct OperatorCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "operator", abstract: "Say which devices can manage the cluster.",
        discussion: """
            Only a device with an operator key can run and remove apps, invite and dismiss devices, recover the \
            cluster, and save all its data. The first device has one. Add a second one, so that you can go on if the \
            first is lost.
            """,
        subcommands: [List.self, Add.self, Remove.self, CreateKeyCommand.self, ShowKeyCommand.self],
        defaultSubcommand: List.self)

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list", abstract: "List the devices that have an operator key.", aliases: ["ls"])

        @Flag(help: "Print JSON.") var json = false
        @OptionGroup var common: CommonOptions

        func run() async throws {
            struct Row: Encodable {
                var name: String
                var reachable: Bool
                /// Nil if it has the key of the genesis.
                var key: PublicKey?
            }
            let planner = try SiteClient(common)
            // It may have been copied by hand.
            await ClusterFacts.announceKey(common)
            let head = try await planner.head()
            let hasFoundingKey = head.operatorKeys.contains { $0.name == OperatorKey.foundingName }
            let names = hasFoundingKey ? try await planner.operatorDevices() : []
            let nodes = try await planner.nodes()
            let own = head.operatorKeys.filter { $0.name != OperatorKey.foundingName }
            let keys =
                own.map { ($0.name, $0.key as PublicKey?) }
                + names.filter { !own.map(\.name).contains($0) }.map { ($0, nil) }
            let rows = keys.sorted { $0.0 < $1.0 }.map { name, key in
                Row(name: name, reachable: nodes.contains { $0.name == name && $0.reachable }, key: key)
            }
            if json { return print(try JSON.pretty(rows)) }
            guard !rows.isEmpty else { return print("no device says that it has the operator's key") }
            let lines = rows.map {
                [$0.name, $0.reachable ? "answers" : "doesn't answer", $0.key?.short ?? "founding key"]
            }
            print(Table(["DEVICE", "STATE", "KEY"], lines).text)
            guard hasFoundingKey, rows.allSatisfy({ $0.key != nil }) else { return }
            print("\nThe founding key is valid, too. To revoke it: poise operator remove '\(OperatorKey.foundingName)'")
        }
    }

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add", abstract: "Let another device manage the cluster, too.",
            discussion: """
                The device gets an operator key of its own, through TLS. Whoever has that device or its disk can then \
                manage the cluster, until `poise operator remove` revokes the key.
                """)

        @Argument(help: "The device's name.") var device: String
        @OptionGroup var options: OperatorOptions
        @OptionGroup var common: CommonOptions

        func run() async throws {
            let client = try OperatorClient(options, common)
            let head = try await client.head()
            var keys = KeyChanges(client)
            try await keys.giveKey(to: try head.member(named: device))
            try await client.waitUntilListed(device, true)
            print("\(device) can manage the cluster")
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove", abstract: "Revoke a device's operator key, and all copies of it.",
            discussion: """
                The device need not answer, but another one must have a key. If the device has the key with which the \
                cluster was founded, the other devices with that key get new ones first. After a theft, use `poise \
                dismiss --stolen`.
                """, aliases: ["rm"])

        @Argument(help: "The device's name.") var device: String
        @OptionGroup var options: OperatorOptions
        @OptionGroup var common: CommonOptions

        func run() async throws {
            let client = try OperatorClient(options, common)
            let head = try await client.head()
            let managers = try await client.planner.operatorDevices()
            let hasOwnKey = head.operatorKeys.contains { $0.name == device }
            if !hasOwnKey { _ = try head.member(named: device) }
            let others = managers.filter { $0 != device }
            guard hasOwnKey || managers.contains(device) else { return print("\(device) has no operator key") }
            try await revoke(hasOwnKey ? device : OperatorKey.foundingName, others: others, client)
        }

        /// - Parameter name: of the key.
        private func revoke(_ name: String, others: [String], _ client: OperatorClient) async throws {
            let all = try await client.head().operatorKeys
            var keys = KeyChanges(client)
            let sharers = others.filter { other in
                name == OperatorKey.foundingName && !all.contains { $0.name == other }
            }
            // Only a key that has just signed or was just written is known to exist.
            let isOwnLeft = all.contains { $0.key == client.key.publicKey && $0.name != name }
            let isHere = try await client.planner.ownName() == device
            var count = try await keys.giveKeys(to: sharers) + (isOwnLeft && !isHere ? 1 : 0)
            for other in others where count == 0 && !sharers.contains(other) {
                count += try await keys.giveKeys(to: [other])
            }
            guard count > 0 else {
                throw InputError(
                    "no device that answers would have the key without \(device)",
                    "run `poise operator add DEVICE` first")
            }
            try await keys.change { $0.removeAll { $0.name == name } }
            // It then deletes its file.
            if try await client.planner.nodes().contains(where: { $0.name == device && $0.reachable }) {
                try await client.waitUntilListed(device, false)
            }
            print("the key of \(device) is revoked")
        }
    }
}

extension SiteClient {
    /// The names of the members that have the operator's key, in ascending order.
    func operatorDevices() async throws -> [String] {
        try await facts().filter { $0.value.labels[MigratorKey.operatorLabel] != nil }.keys.sorted()
    }
}

extension OperatorClient {
    /// The list follows with the device's next report. Without a quorum it doesn't, and that is when the key is needed
    /// most.
    fileprivate func waitUntilListed(_ device: String, _ isListed: Bool) async throws {
        for _ in 0..<60 {
            if try await planner.operatorDevices().contains(device) == isListed { return }
            try await Task.sleep(for: .milliseconds(500))
        }
        Console.show("`poise operator list` shows it as soon as a block has the device's next report")
    }
}
