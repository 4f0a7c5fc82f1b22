import ArgumentParser
import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

struct ConfigureCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "configure",
        abstract: "Show or change the cluster's settings, such as its virtual IP and its time zone.",
        discussion:
            "Without an option, the command shows the settings. A change takes effect at the same block on all nodes.")

    enum Switch: String, ExpressibleByArgument {
        case on, off

        var value: Bool? { self == .on ? true : nil }
    }

    @Option(
        help: ArgumentHelp(
            "A virtual IP, at which all published ports answer whichever device is lost. Choose a free one in your "
                + "network that the router gives to no host. `none` takes it away.", valueName: "address"))
    var address: String?
    @Option(
        help: ArgumentHelp(
            "Whether apps reach each other only in the networks of their Compose files. `on` first lists "
                + "the connections that it would cut.",
            valueName: "on|off"))
    var isolation: Switch?
    @Option(help: ArgumentHelp("Whether WireGuard encrypts the traffic of apps between devices.", valueName: "on|off"))
    var encryption: Switch?
    @Flag(name: .shortAndLong, help: "Don't ask.") var yes = false
    @Option(help: "The placement strategy: \(StrategyName.all.joined(separator: ", ")).") var strategy: String?
    @Option(
        help: "How many members must vote for a block: byzantine (more than two thirds) or crash (more than half).",
        transform: { text in
            guard let rule = QuorumRule(rawValue: text) else { throw ValidationError("it is byzantine or crash.") }
            return rule
        })
    var quorum: QuorumRule?
    @Option(help: "Milliseconds between two blocks.") var blockIntervalMs: Int64?
    @Option(help: "Milliseconds between two blocks that only hold reports.") var idleIntervalMs: Int64?
    @Option(help: "Milliseconds between two blocks while nothing happens; with 0 the idle interval always holds.")
    var quietIntervalMs: Int64?
    @Option(help: "How many members vote at most, from 4; 0 for all.") var voters: Int?
    @Option(help: "Milliseconds without a report after which a node is absent and its apps start elsewhere.")
    var absentAfterMs: Int64?
    @Option(help: "Milliseconds that a move may take after its pre-copy.") var moveDeadlineMs: Int64?
    @Option(help: "The CPU time that an app is assumed to need until it is measured, in thousandths of a core.")
    var declaredDemandMillicores: Int64?
    @Option(help: "How much a move must improve the balance, in parts per million of a node.") var marginPpm: Int64?
    @Option(help: "Milliseconds after a move before the same app moves again. New load must last half as long.")
    var coolDownMs: Int64?
    @Option(help: "Megabytes that moves to balance the load may write to one node in a day.") var moveBudgetMb: UInt32?
    @Option(
        help: ArgumentHelp(
            "The first block with the change. By default ten blocks from now, but not before a change that "
                + "is already scheduled.",
            valueName: "height"))
    var from: UInt64?
    @OptionGroup var times: CareOptions
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions
    @Flag(help: "Print JSON.") var json = false

    func run() async throws {
        if let address { try await setAddress(address) }
        if !times.isEmpty { try await OperatorClient(operatorOptions, common).changeCare(times.change) }
        let head: ChainHead = try await SiteClient(common).head()
        // A new change replaces a scheduled one. So it includes that, and does not take effect earlier.
        let latest = head.scheduled?.parameters ?? head.parameters
        let changed = change(latest)
        guard changed != latest else {
            if address == nil && times.isEmpty || json { try show(head.parameters, next: head.scheduled) }
            if !json { print(head.addressLine ?? "The cluster has no virtual IP: --address gives it one.") }
            if !json, address != nil, head.address != nil, try await !SiteClient(common).apps().isEmpty {
                print("Apps that are already running will lose their connections to other hosts in their next move.")
            }
            if !json { print(try await SiteClient(common).care().settings.timeLine) }
            if !json, let line = head.unencryptedLine { print("note: \(line)") }
            return
        }
        do { _ = try SiteParameters(encoded: changed.encoded) } catch {
            throw InputError("\(error)", "`poise configure --help` says what each parameter means")
        }
        let client = try OperatorClient(operatorOptions, common)
        if changed.isolation == true, latest.isolation == nil { try await IsolationPreview.confirm(client, yes: yes) }
        if changed.encryption == true, latest.encryption == nil { try await confirmEncryption(client) }
        try await schedule(changed, client)
    }

    /// Asks if encryption would cut a device off.
    private func confirmEncryption(_ client: OperatorClient) async throws {
        let devices = try await client.planner.placement().nodes
        let names = devices.filter { $0.tunnelKey == nil }.map(\.name).joined(separator: ", ")
        guard devices.count > 1, !names.isEmpty, !yes else { return }
        Console.show("No traffic of apps would pass from and to \(names), for lack of WireGuard.")
        guard Console.confirms("Switch encryption on?") else {
            throw InputError("nothing was changed", "run `sudo modprobe wireguard` there first, or add --yes")
        }
    }

    private func schedule(_ changed: SiteParameters, _ client: OperatorClient) async throws {
        let head = try await client.head()
        let height = from ?? max(head.height + 10, head.scheduled?.height ?? 0)
        do { try await client.send(.configure(changed, from: height), for: head) } catch let problem as Problem {
            // A device that has just started may have been many blocks behind.
            guard from == nil, problem.code == "bad-parameters", try await client.head().height + 1 >= height else {
                throw problem
            }
            return try await schedule(changed, client)
        }
        Console.show("The change takes effect at block \(height); the last block is \(head.height).")
        if from == nil, head.scheduled == nil {
            Console.show("That takes about \(Int64(height - head.height) * head.parameters.idleInterval / 1_000) s.")
        }
        // Whoever switches these on relies on them from then on.
        guard from == nil, isolation != nil || encryption != nil else {
            return try show(
                json ? changed : head.parameters, next: ChainHead.Scheduled(height: height, parameters: changed))
        }
        while try await client.planner.head().scheduled?.height == height { try await Task.sleep(for: .seconds(1)) }
        Console.show("The change is in effect.")
        try show(changed, next: nil)
        if let line = try await client.planner.head().unencryptedLine { Console.show("warning: \(line)") }
    }

    /// Returns when a device has it.
    private func setAddress(_ text: String) async throws {
        let (new, client) = (IPv4Address(text), try OperatorClient(operatorOptions, common))
        guard new != nil || text == "none" else {
            throw InputError(
                "`\(Table.printable(String(text.prefix(40))))` is no address",
                "write one such as 192.168.7.100, or none")
        }
        try await client.setAddress(new)
    }

    private func change(_ parameters: SiteParameters) -> SiteParameters {
        var changed = parameters
        if let isolation { changed.isolation = isolation.value }
        if let encryption { changed.encryption = encryption.value }
        if let strategy { changed.strategy = strategy }
        if let quorum { changed.quorum = quorum }
        if let blockIntervalMs { changed.blockInterval = blockIntervalMs }
        if let idleIntervalMs { changed.idleInterval = idleIntervalMs }
        if let quietIntervalMs { changed.quietInterval = quietIntervalMs == 0 ? nil : quietIntervalMs }
        if let voters { changed.voters = voters == 0 ? nil : voters }
        if let absentAfterMs { changed.absentAfter = absentAfterMs }
        if let moveDeadlineMs { changed.moveDeadline = moveDeadlineMs }
        if let declaredDemandMillicores { changed.declaredDemand = declaredDemandMillicores }
        if let marginPpm { changed.margin = marginPpm }
        if let coolDownMs { changed.coolDown = coolDownMs }
        if let moveBudgetMb { changed.moveBudget = moveBudgetMb }
        return changed
    }

    private func show(_ parameters: SiteParameters, next: ChainHead.Scheduled?) throws {
        if json { return print(try JSON.pretty(parameters)) }
        let columns = ["PARAMETER", "VALUE"] + (next.map { ["FROM BLOCK \($0.height)"] } ?? [])
        let later = next.map { Self.rows($0.parameters) }
        let rows = Self.rows(parameters).enumerated().map { index, row in
            row + (later.map { [$0[index] == row ? "" : $0[index][1]] } ?? [])
        }
        print(Table(columns, rows).text)
    }

    private static func rows(_ parameters: SiteParameters) -> [[String]] {
        [
            ["strategy", parameters.strategy], ["quorum", parameters.quorum.rawValue],
            ["isolation", parameters.isolation == true ? "on" : "off"],
            ["encryption", parameters.encryption == true ? "on" : "off"],
            ["block-interval-ms", "\(parameters.blockInterval)"], ["idle-interval-ms", "\(parameters.idleInterval)"],
            ["quiet-interval-ms", "\(parameters.quietInterval ?? 0)"],
            ["voters", parameters.voters.map { "\($0)" } ?? "0 (all)"],
            ["absent-after-ms", "\(parameters.absentAfter)"], ["move-deadline-ms", "\(parameters.moveDeadline)"],
            ["declared-demand-millicores", "\(parameters.declaredDemand)"], ["margin-ppm", "\(parameters.margin)"],
            ["cool-down-ms", "\(parameters.coolDown)"],
            ["move-budget-mb", "\(parameters.moveBudget ?? SiteParameters.standardMoveBudget)"],
        ]
    }
}

extension ChainHead {
    /// For people; nil unless a device lacks WireGuard.
    var unencryptedLine: String? {
        unencrypted.map {
            "no traffic of apps passes from and to \($0.joined(separator: ", ")), for lack of WireGuard: "
                + "see poise doctor"
        }
    }

    /// For people; nil without an address.
    var addressLine: String? {
        address.map { "The virtual IP is \($0). \(addressHolder ?? "No device") has it now." }
    }
}

extension OperatorClient {
    /// Returns when a device has taken the virtual IP.
    ///
    /// - Parameter new: nil for none.
    func setAddress(_ new: IPv4Address?) async throws {
        if let new { try await migrator.send("POST", "/network/address-checks?address=\(new)") }
        try await send(.address(new), for: try await head())
        let end = ContinuousClock.now + .seconds(60)
        while let new, try await head().addressHolder == nil {
            guard .now < end else { throw InputError("no device has taken \(new) yet", "`poise doctor` says why") }
            try await Task.sleep(for: .milliseconds(300))
        }
    }
}
