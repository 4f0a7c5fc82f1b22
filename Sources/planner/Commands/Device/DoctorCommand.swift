import ArgumentParser
import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

struct DoctorCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "doctor", abstract: "Say what is wrong, and what to do.",
        discussion: """
            Shows all problems of the cluster, the same that alerts and the dashboard show. The command also examines \
            this device: Docker, the five services, the disk and the clock. As a self-test it checkpoints and restores \
            a small container. The exit status is 1 if something is wrong. Advice that is marked with ! doesn't change \
            the status. Last, it says what would become of each app if its device failed now.
            """)

    @Flag(help: "Print JSON.") var json = false
    @OptionGroup var examination: Examination

    func run() async throws {
        var findings = await examination.findings()
        let forecasts = (try? await SiteClient(examination.common).forecasts()) ?? []
        for forecast in forecasts { findings += [await warning(of: forecast)].compactMap(\.self) }
        print(json ? try JSON.pretty(findings) : Self.text(findings, seenBy: examination.device))
        if !json, let planner = try? SiteClient(examination.common), let head = try? await planner.head() {
            let projects = Set((try? await planner.apps())?.map(\.project) ?? [])
            for line in Self.suggestions(head, projects: projects.count) { print("note: \(line)") }
            for line in Self.lines(of: forecasts) { print(Table.printable(line)) }
        }
        if findings.contains(where: { $0.isWarning != true }) { throw ExitCode.failure }
    }

    private func warning(of forecast: FailureForecast) async -> Finding? {
        var homeless: [String: AppPriority] = [:]
        for app in forecast.apps where app.outcome == .findsNoRoom {
            let specification = try? await SiteClient(examination.common).specification(of: app.name)
            homeless[app.name] = specification?.priority ?? .normal
        }
        return Self.warning(ofLosing: forecast.device, homeless: homeless)
    }

    /// No app gives way to one with the lowest priority, so a label can't help that.
    static func warning(ofLosing device: String, homeless: [String: AppPriority]) -> Finding? {
        guard let highest = homeless.values.max() else { return nil }
        let label = highest == .low ? "" : ", or give more of the other apps the label poise.priority: low"
        return Finding(
            device: device,
            problem: "if it fails, no other device has room for \(homeless.keys.sorted().joined(separator: ", "))",
            advice: "add a device (sudo poise invite NAME)\(label)", isWarning: true)
    }

    static func lines(of forecasts: [FailureForecast]) -> [String] {
        guard forecasts.count > 1, forecasts.contains(where: { !$0.apps.isEmpty || !$0.keepsQuorum }) else { return [] }
        return forecasts.flatMap { forecast in
            let quorum = forecast.keepsQuorum ? [] : ["  the others are too few to start or move apps"]
            let lines = quorum + forecast.apps.map { "  \($0.name) \($0.text)" }
            return ["", "If \(forecast.device) fails:"] + (lines.isEmpty ? ["  no app is affected"] : lines)
        }
    }

    /// How the site could be more private, or better balanced.
    static func suggestions(_ head: ChainHead, projects: Int) -> [String] {
        let isOpen = head.parameters.isolation == nil && projects > 1
        let isPlain = head.parameters.encryption == nil && head.members.count > 1
        return [
            isOpen
                ? "each app reaches the apps of all projects. To change that: sudo poise configure --isolation on"
                : nil,
            isPlain
                ? "the traffic of apps between devices is not encrypted: sudo poise configure --encryption on" : nil,
            head.parameters.strategy == StrategyName.balance
                ? "the strategy balance lets devices run out of memory. To plan by what apps need: "
                    + "sudo poise configure --strategy \(StrategyName.headroom)" : nil,
        ].compactMap(\.self)
    }

    static func text(_ findings: [Finding], seenBy own: String) -> String {
        guard !findings.isEmpty else {
            return "All is well, as far as \(own) can see: its services, its disk, the other devices and all apps."
        }
        var devices: [String] = []
        for finding in findings where !devices.contains(finding.place) { devices.append(finding.place) }
        return devices.flatMap { device in
            [device]
                + findings.filter { $0.place == device }.flatMap {
                    ["  \($0.line)"] + ($0.advice.isEmpty ? [] : ["    → \($0.advice)"])
                }
        }.map(Table.printable).joined(separator: "\n")
    }
}

/// Something that is wrong.
struct Finding: Encodable, Equatable {
    /// Scripts compare the JSON with this value.
    static let wholeCluster = "the site"

    /// Where it is wrong: a device's name, or ``wholeCluster``.
    var device: String
    var problem: String
    var advice: String
    /// The ID in `GET /problems`, if it is from there.
    var id: String?
    /// True if everything works, but may not in the future.
    var isWarning: Bool?
    var lostWrites: [LostWrites]?

    var place: String { device == Self.wholeCluster ? "the cluster" : device }
    var line: String { "\(isWarning == true ? "!" : "✗") \(problem)" }
}

/// Collects what is wrong. The command `poise` gives it what no container can see.
struct Examination: ParsableArguments {
    @Option(help: .private) var device = "this device"
    /// What is wrong with the device, and what to do, in turns.
    @Option(parsing: .unconditionalSingleValue, help: .private) var found: [String] = []
    /// Services whose containers don't run. `found` says so.
    @Option(help: .private) var stopped: [String] = []
    /// The output of `migrator preflight --json`.
    @Option(help: .private) var preflight = ""
    @OptionGroup var common: CommonOptions

    private struct PreflightCheck: Decodable {
        var ok: Bool
        var found, advice: String
    }

    private func here(_ problem: String, _ advice: String) -> Finding {
        Finding(device: device, problem: PoiseCommand.message(problem), advice: advice)
    }

    func findings() async -> [Finding] {
        let ofHost = stride(from: 1, to: found.count, by: 2).map { here(found[$0 - 1], found[$0]) }
        // All else that is wrong here follows from this.
        if let conflict = try? await LocalClient("gossip", common).ownNode().conflict, conflict.isHeld {
            return [here(conflict.text, conflict.remedy)] + ofHost
        }
        var (ofSite, nodes, failure): ([Finding], [NodeStatus], (any Error)?) = ([], [], nil)
        if !stopped.contains("planner") {
            do {
                let planner = try SiteClient(common)
                _ = try await planner.health()
                nodes = try await planner.nodes()
                ofSite = Self.findings(try await planner.problems(), nodes, try await planner.apps(), seenBy: device)
                ofSite += (try? await planner.care()).map { Self.failedBackups($0, besides: ofSite) } ?? []
            } catch { failure = error }
        }
        let checks = try? JSON.decode([PreflightCheck].self, from: Array(preflight.utf8))
        var own = ofHost + (checks ?? []).filter { !$0.ok }.map { here($0.found, $0.advice) }
        var advice: [Finding] = []
        let isWitness = nodes.contains { $0.name == device && $0.witness == true }
        for service in ["monitor", "gossip", "consensus", "planner"] + (isWitness ? [] : ["migrator"])
        where !stopped.contains(service) {
            guard let health = try? await LocalClient(service, common).health() else {
                own.append(here("the service \(service) doesn't answer", "see why: sudo docker logs poise-\(service)"))
                continue
            }
            if let files = health.checks[DamagedFiles.checkName]?.output { advice.append(wear(files, of: service)) }
            for (check, text) in health.complaints where !ofSite.contains(where: { text.hasPrefix($0.problem) }) {
                // A site of one device has no peers, but POISE_PEERS may still name some. Preflight has just tried a checkpoint.
                if check == "peers" && nodes.count == 1 || check == "checkpoints" && checks != nil { continue }
                own.append(here("\(service), \(check): \(text)", ""))
            }
        }
        if let failure, own.isEmpty { own.append(here("the cluster's problems are unknown: \(failure)", "try again")) }
        return ofSite.filter { $0.isWarning != true } + own + advice + ofSite.filter { $0.isWarning == true }
    }

    private func wear(_ files: String, of service: String) -> Finding {
        Finding(
            device: device, problem: "\(service) has found these files \(files)",
            advice: "Poise rebuilds them. If it happens again, the SD card is wearing out: replace it",
            isWarning: true)
    }

    /// A warning for each place. It becomes a problem of the site only when a backup is overdue.
    private static func failedBackups(_ care: CareStatus, besides known: [Finding]) -> [Finding] {
        let failed = care.chores.filter { chore in
            chore.kind == .backup && chore.failure != nil && !known.contains { $0.id == "backup/\(chore.subject)" }
        }
        return Dictionary(grouping: failed) { $0.place ?? 0 }.sorted { $0.key < $1.key }.map { _, chores in
            let subjects = chores.map(\.subject).sorted().joined(separator: ", ")
            return Finding(
                device: Finding.wholeCluster,
                problem: "the last backup of \(subjects) has failed \(chores[0].failure ?? "")",
                advice: "it is tried again. `poise backups` shows each place", isWarning: true)
        }
    }

    /// The site's problems by device, and what only this device knows of the others.
    static func findings(_ problems: [SiteProblem], _ nodes: [NodeStatus], _ apps: [AppStatus], seenBy own: String)
        -> [Finding]
    {
        var findings = problems.map { problem in
            let device = problem.device ?? apps.first { $0.name == problem.app }?.node
            return Finding(
                device: device ?? Finding.wholeCluster, problem: problem.text, advice: problem.remedy, id: problem.id,
                isWarning: problem.isWarning ? true : nil, lostWrites: problem.lostWrites)
        }
        for node in nodes where node.name != own && !node.absent && node.slow == nil {
            if !node.reachable {
                findings.append(
                    Finding(
                        device: node.name, problem: "\(own) can't reach it",
                        advice:
                            "check its power, and the cable and the firewall of both: TCP ports 7700 and 7701 must be open"
                    ))
            } else if !node.movesRunningApps, node.witness != true {
                findings.append(
                    Finding(
                        device: node.name, problem: "running apps can't move from or to it",
                        advice: "run on it: poise doctor"))
            }
        }
        return findings
    }
}

extension LocalClient {
    /// Also if a check fails.
    func health() async throws -> Health { try await response("GET", "/health", timeout: .seconds(10)).decode() }

    /// Of gossip.
    func ownNode() async throws -> GossipClient.Node {
        try await send("GET", "/node", timeout: .seconds(10)).decode()
    }
}

extension Health {
    /// The checks that don't pass.
    var complaints: [(check: String, text: String)] {
        checks.filter { $0.value.status != .pass }.sorted { $0.key < $1.key }.map { ($0.key, $0.value.output ?? "") }
    }
}
