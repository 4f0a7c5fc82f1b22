import ArgumentParser
import Contracts
import Glibc
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

struct RebootCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "reboot", abstract: "Reboot devices one after the other, while their apps run elsewhere.",
        discussion: """
            This is a rolling reboot: each device is drained, reboots, runs its self-test, and takes apps again. An \
            app that can't move live is restarted on another device, and an app that can't move at all restarts with \
            its device. The first failure stops the reboots, with an alert.

            The cluster does this by itself, so you may end the command. This device comes last. Without a device, the \
            command shows the progress.
            """)

    @Argument(help: ArgumentHelp("A device.", valueName: "device")) var devices: [String] = []
    @Flag(help: "All devices, except witnesses.") var all = false
    @Flag(help: "End a restart or an update of the devices, also one that has failed.") var cancel = false
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions

    func run() async throws {
        let client = try OperatorClient(operatorOptions, common)
        guard !cancel else { return try await client.send(.care(.rollout(nil)), for: try await client.head()) }
        guard all || !devices.isEmpty else {
            let line = try await client.planner.care().rollout?.line(try await client.planner.nodes())
            return print(line ?? "No device is being restarted or updated. To begin: poise reboot --all")
        }
        let nodes = try await client.rolloutOrder()
        for name in devices where !nodes.contains(where: { $0.name == name }) {
            throw InputError(
                "the cluster can't restart a device `\(Table.printable(name))`",
                "use one of \(nodes.map(\.name).joined(separator: ", "))")
        }
        try await client.roll(
            Rollout(kind: .restart, nodes: nodes.filter { all || devices.contains($0.name) }.map(\.id)))
    }
}

struct UpgradeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "upgrade", abstract: "Install another version of Poise on all devices, one after the other.",
        discussion: """
            ADDRESS is where the folder of a release is served. The command verifies its signature with the key that \
            the installed release has brought, and refuses an older version. Files are not checked so.

            Apps keep running. This device comes last, and the first failure stops the upgrade, with an alert. The \
            cluster does this by itself, so you may end the command: `poise reboot` shows the progress.
            """)

    /// As the names of installers have them, by Docker's names.
    static let architectures = ["aarch64": "arm64", "x86_64": "amd64"]

    @Argument(help: ArgumentHelp("The installer, a .run file: one for each CPU architecture.", valueName: "file"))
    var places: [String] = []
    @Option(help: "The publisher's public key for minisign, or its file. A self-built installer brings none.")
    var key: String?
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions

    /// Gives the cluster these installers, and waits for the devices.
    func distribute(_ files: [String]) async throws {
        struct Answer: Decodable { var digest: Digest }
        let client = try OperatorClient(operatorOptions, common)
        let (nodes, facts) = (try await client.rolloutOrder(), try await client.planner.facts())
        let installers = try files.map { try BackupFile($0) }
        let beginnings = try installers.map { String(decoding: try $0.read(0..<min($0.size, 300)), as: UTF8.self) }
        let choices = try Self.choose(among: beginnings, for: nodes.map { ($0.name, facts[$0.name]?.architecture) })
        for node in try await client.planner.nodes() where node.witness == true {
            Console.show("\(node.name) is a witness, and the cluster has no rights over it: start the installer there")
        }
        guard try await client.planner.care().rollout.map({ $0.failure != nil }) != false else {
            throw InputError("devices are being restarted or updated already", "`poise reboot` shows how far that is")
        }
        var digests: [Digest] = []
        for installer in installers {
            let chunks = BackupChunks(file: installer, ranges: [0..<installer.size], isArchive: false)
            let path = "/installers" + (digests.isEmpty ? "" : "?further=yes")
            let request = ClientRequest("POST", .unix(client.migrator.socket), path, timeout: nil)
            let answer: Answer = try await client.migrator.client.upload(request, from: chunks).successful().decode()
            digests.append(answer.digest)
        }
        try await client.roll(Rollout(kind: .upgrade, nodes: nodes.map(\.id), installers: choices.map { digests[$0] }))
    }

    /// - Parameters:
    ///   - beginnings: of the files. The second line of each has its version, and ends with the name that it was made
    ///     with.
    ///   - devices: with their processors as Docker names them. This device is the last.
    /// - Returns: for each device the index of its file.
    static func choose(among beginnings: [String], for devices: [(name: String, processor: String?)]) throws(InputError)
        -> [Int]
    {
        let lines = beginnings.map { ($0.split(separator: "\n").dropFirst().first ?? "").split(separator: " ") }
        guard Set(lines.map { $0.dropFirst(3).first }).count == 1 else {
            throw InputError("the files are of different versions", "give one version, for each CPU architecture")
        }
        let kinds = lines.map { line in
            architectures.first { line.last?.hasSuffix("-\($0.value).run") == true }?.key ?? devices.last?.processor
        }
        return try devices.map { device throws(InputError) in
            guard let index = kinds.firstIndex(of: device.processor) else {
                throw InputError(
                    "nothing was changed, because no file is for the CPU of \(device.name)",
                    "add the installer for \(architectures[device.processor ?? ""] ?? "it") to the command")
            }
            return index
        }
    }
}

extension RolloutState {
    /// For people.
    fileprivate func line(_ nodes: [NodeStatus]) -> String {
        let steps: [Step: String] = [
            .waiting: "is next", .installing: "installs the update", .draining: "gives its apps to the others",
            .restarting: "restarts, and tests itself",
        ]
        let name = nodes.first { $0.id == plan.nodes.first }?.name ?? "a device"
        return Table.printable(failure ?? "\(name) \(steps[step] ?? "") (\(plan.nodes.count - 1) more after it)")
    }
}

extension OperatorClient {
    /// The devices that run apps, and this one last.
    fileprivate func rolloutOrder() async throws -> [NodeStatus] {
        let here = try await planner.ownName()
        return try await planner.nodes().filter { $0.witness != true }.sorted {
            ($0.name == here ? 1 : 0, $0.name) < ($1.name == here ? 1 : 0, $1.name)
        }
    }

    /// Begins a rollout, and shows it until it is over.
    fileprivate func roll(_ plan: Rollout) async throws {
        try await send(.care(.rollout(plan)), for: try await head())
        let nodes = try await planner.nodes()
        let here = try await planner.placement().here
        var shown = ""
        var isAtLastStep = false
        while true {
            // This device's own services are replaced, too.
            if let care = try? await planner.care() {
                guard let rollout = care.rollout, rollout.plan.kind == plan.kind else {
                    guard !isAtLastStep else { return print("All devices are done.") }
                    throw InputError("this was cancelled before all devices were done", "run it again to go on")
                }
                isAtLastStep = rollout.plan.nodes.count == 1 && [.installing, .restarting].contains(rollout.step)
                if let failure = rollout.failure {
                    throw InputError(
                        Table.printable(failure),
                        "look after that device. Then run this again, or `poise reboot --cancel`")
                }
                if plan.kind != .upgrade, rollout.step == .restarting, rollout.plan.nodes.first == here {
                    return print(
                        "This device restarts now. Afterwards `poise reboot` shows whether it has passed its test.")
                }
                if shown != rollout.line(nodes) { Console.show(rollout.line(nodes)) }
                shown = rollout.line(nodes)
            }
            try await Task.sleep(for: .milliseconds(500))
        }
    }
}
