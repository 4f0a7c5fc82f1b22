import ArgumentParser
import Contracts
import PlannerAPI
import PlannerCore
import Runtime
import Transport

struct OperatorCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "operator", abstract: "Say which devices can manage the site.",
        discussion: """
            Only a device with the operator's key can run and remove apps, invite and dismiss devices, recover the site, and save all its \
            data. The first device has the key. Give it to a second one, so that you can go on if the first is lost.
            """,
        subcommands: [List.self, Add.self, Remove.self, Create.self, Show.self], defaultSubcommand: List.self)

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list", abstract: "List the devices that have the operator's key.", aliases: ["ls"])

        @Flag(help: "Print JSON.") var json = false
        @OptionGroup var common: CommonOptions

        func run() async throws {
            struct Row: Encodable {
                var name: String
                var reachable: Bool
            }
            let planner = try SiteClient(common)
            // For a key that was just restored, or copied by hand.
            _ = try? await LocalClient("migrator", common).send("POST", "/operator/key/check")
            let names = try await planner.operatorDevices()
            let nodes = try await planner.nodes()
            let rows = names.map { name in
                Row(name: name, reachable: nodes.contains { $0.name == name && $0.reachable })
            }
            if json { return print(try JSON.pretty(rows)) }
            guard !rows.isEmpty else { return print("no device says that it has the operator's key") }
            print(
                Table(["DEVICE", "STATE"], rows.map { [$0.name, $0.reachable ? "answers" : "doesn't answer"] }).text)
        }
    }

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add", abstract: "Let another device manage the site, too.",
            discussion: """
                The device gets a copy of the operator's key, through TLS. Whoever has that device or its disk can then manage the site.
                """)

        @Argument(help: "The device's name.") var device: String
        @OptionGroup var options: OperatorOptions
        @OptionGroup var common: CommonOptions

        func run() async throws {
            let client = try OperatorClient(options, common)
            try await client.setKey(on: try await client.head().member(named: device), isThere: true)
            try await client.waitUntilListed(device, true)
            print("\(device) can manage the site")
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove", abstract: "Delete the operator's key on a device.",
            discussion: """
                Another device must have the key, and answer. The key itself stays valid: this doesn't help against a copy of it, such as in \
                a backup or on a stolen device.
                """, aliases: ["rm"])

        @Argument(help: "The device's name.") var device: String
        @OptionGroup var options: OperatorOptions
        @OptionGroup var common: CommonOptions

        func run() async throws {
            let client = try OperatorClient(options, common)
            let head = try await client.head()
            let member = try head.member(named: device)
            var isKept = false
            // The list may be an hour old. So the key is written again where it is to stay.
            for other in try await client.planner.operatorDevices() where other != device && !isKept {
                isKept = (try? await client.setKey(on: head.member(named: other), isThere: true)) != nil
            }
            guard isKept else {
                throw InputError(
                    "no device that answers would have the key without \(device)",
                    "run `poise operator add DEVICE` first")
            }
            try await client.setKey(on: member, isThere: false)
            try await client.waitUntilListed(device, false)
            print("\(device) doesn't have the operator's key any more")
        }
    }

    struct Create: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "create", abstract: "Create a key and print its public half.")

        @OptionGroup var options: OperatorOptions
        @OptionGroup var common: CommonOptions

        func run() async throws {
            let file = try options.file(common)
            let key = try file.create().publicKey
            print(key)
            Console.show("The secret half is in \(file.path). Keep a copy of it.")
            Console.show("Start each node with POISE_OPERATOR=\(key)")
        }
    }

    struct Show: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "show", abstract: "Print the key's public half, for POISE_OPERATOR.")

        @OptionGroup var options: OperatorOptions
        @OptionGroup var common: CommonOptions

        func run() async throws { print(try options.file(common).read().publicKey) }
    }
}

extension SiteClient {
    /// The names of the members that have the operator's key, in ascending order.
    func operatorDevices() async throws -> [String] {
        try await facts().filter { $0.value.labels[MigratorKey.operatorLabel] != nil }.keys.sorted()
    }
}

extension OperatorClient {
    /// Returns when the change is on the member's disk.
    fileprivate func setKey(on member: Member, isThere: Bool) async throws {
        let headers = try await sign(isThere ? "add-key" : "remove-key", app: "", arguments: [], for: member.id)
        let request = ClientRequest(
            "POST", .unix(migrator.socket), "/operator/key?node=\(member.id)", headers: headers,
            body: isThere ? key.seed : [], timeout: .seconds(120))
        try await migrator.client.send(request).successful()
    }

    /// The list follows with the device's next report. Without a quorum it doesn't, and that is when the key is needed most.
    fileprivate func waitUntilListed(_ device: String, _ isListed: Bool) async throws {
        for _ in 0..<60 {
            if try await planner.operatorDevices().contains(device) == isListed { return }
            try await Task.sleep(for: .milliseconds(500))
        }
        Console.show("`poise operator list` shows it as soon as a block has the device's next report")
    }
}
