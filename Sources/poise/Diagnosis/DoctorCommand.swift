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
    @Option(
        defaultAsFlag: "", parsing: .next,
        help: ArgumentHelp(
            "Write one file for a bug report, with known secrets hidden: hardware, kernel, self-test, the speed of "
                + "disk and ciphers, and recent problems. The FILE - is standard output.", valueName: "[FILE]"))
    var report: String?
    @OptionGroup var common: CommonOptions

    func run() async throws {
        guard let report else { return try await Self.show(try Examination(common, testsItself: true), json: json) }
        guard !json else { throw Failure("use: poise doctor, poise doctor --json, or poise doctor --report [FILE]") }
        try BugReport.write(to: report.isEmpty ? nil : report)
    }

    static func show(_ examination: Examination, json: Bool) async throws {
        var findings = await examination.findings()
        let forecasts = (try? await SiteClient(examination.common).forecasts()) ?? []
        for forecast in forecasts { findings += [await warning(of: forecast, examination.common)].compactMap(\.self) }
        print(json ? try JSON.pretty(findings) : Self.text(findings, seenBy: examination.device))
        if !json, let planner = try? SiteClient(examination.common), let head = try? await planner.head() {
            let projects = Set((try? await planner.apps())?.map(\.project) ?? [])
            for line in Self.suggestions(head, projects: projects.count) { print("note: \(line)") }
            for line in Self.lines(of: forecasts) { print(Table.printable(line)) }
        }
        if findings.contains(where: { $0.isWarning != true }) { throw ExitCode.failure }
    }

    private static func warning(of forecast: FailureForecast, _ common: CommonOptions) async -> Finding? {
        var homeless: [String: AppPriority] = [:]
        for app in forecast.apps where app.outcome == .findsNoRoom {
            let specification = try? await SiteClient(common).specification(of: app.name)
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

/// Collects what is wrong: on the host, in the services of this device, and in the cluster.
struct Examination {
    let device: String
    let common: CommonOptions
    /// Nil for services that run without the installer.
    let host: HostExamination?
    /// The output of `migrator preflight --json`.
    private var preflight: [UInt8] = []

    /// Services whose containers don't run. The host's findings say so.
    private var stopped: [String] { host?.stopped ?? [] }

    /// - Parameter testsItself: whether migrator checkpoints and restores a small container.
    init(_ common: CommonOptions, testsItself: Bool = false) throws {
        self.common = common
        host = CommandFolder.isOnDevice ? HostExamination() : nil
        device = host == nil ? "this device" : Installation.device
        guard testsItself, host?.stopped.contains("migrator") == false else { return }
        let test = Docker.program("exec", "poise-migrator", "migrator", "preflight", "--json")
        preflight = try test.result(quietly: true).bytes
    }

    private struct PreflightCheck: Decodable {
        var ok: Bool
        var found, advice: String
    }

    private func here(_ problem: String, _ advice: String) -> Finding {
        Finding(device: device, problem: problem, advice: advice)
    }

    func findings() async -> [Finding] {
        let ofHost = (host?.findings ?? []).map { here($0.problem, $0.advice) }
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
        let checks = try? JSON.decode([PreflightCheck].self, from: preflight)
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
                // A site of one device has no peers, but POISE_PEERS may still name some. Preflight has just tried a
                // checkpoint.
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
                            "check its power, and the cable and the firewall of both: TCP ports 7700 and "
                            + "7701 must be open"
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
    /// Of gossip.
    func ownNode() async throws -> GossipClient.Node {
        try await send("GET", "/node", timeout: .seconds(10)).decode()
    }
}
