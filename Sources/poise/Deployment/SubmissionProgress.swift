import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

/// Submits apps and shows on standard error what happens until they run.
struct SubmissionProgress {
    /// Without news for this long, it shows what planner's health says.
    private static let quietTime = Duration.seconds(4)
    private static let repeatAfter = Duration.seconds(15)
    /// An app without a health check is watched for so long after its start, because many crash at once.
    private static let watchTime = Duration.seconds(3)
    /// A first start may take so much longer than the app's health check allows.
    private static let unhealthyTime = Duration.seconds(60)
    /// Bytes of apps in one order.
    private static let batchLimit = 200 << 10

    private let client: OperatorClient
    private var timeout: Duration
    private let start = ContinuousClock.now
    private var names: [String] = []

    init(_ client: OperatorClient, timeout: Duration) {
        self.client = client
        self.timeout = timeout
    }

    private var isTimedOut: Bool { .now - start >= timeout }

    /// The submitted apps.
    func apps() async throws -> [AppStatus] {
        let all: [AppStatus] = try await client.planner.apps()
        return all.filter { names.contains($0.name) }
    }

    /// - Parameter retries: whether to try again while the site starts.
    /// - Throws: `Problem` from planner.
    mutating func submit(_ submissions: [Submission], retries: Bool) async throws {
        var shown = ""
        while true {
            do {
                let head = try await client.head()
                let nodes = head.members.map { (name: $0.name, id: $0.id) }
                let apps = try Submission.apps(submissions, nodes: nodes)
                // Each try takes ten seconds.
                let tries = retries ? max(1, Int((timeout - (.now - start)) / .seconds(10)) + 1) : 1
                for batch in Self.batches(apps) { try await client.send(.submit(batch), for: head, tries: tries) }
                names = submissions.map(\.specification.name)
                return show("submitted \(names.joined(separator: ", "))")
            } catch let problem as Problem where retries && !isTimedOut {
                switch problem.code {
                case "app-moving", "starting", "not-founded", "too-many-requests":
                    if problem.detail != shown { show("waiting: \(problem.detail)") }
                    shown = problem.detail
                    try await Task.sleep(for: .seconds(1))
                default: throw problem
                }
            }
        }
    }

    /// Adds apps that need no order.
    mutating func watch(_ apps: [String]) { names += apps }

    /// Starts those of these existing apps that are stopped or have ended, and watches all of them, too.
    mutating func start(_ existing: [String]) async throws {
        guard !existing.isEmpty else { return }
        names += existing
        let resting = try await apps().filter { existing.contains($0.name) && $0.hasExited }.map(\.name)
        guard !resting.isEmpty else { return }
        try await client.sendAfterMove(.run(.start, apps: resting, timeout: nil), for: try await client.head())
    }

    /// One order holds only so many bytes. Mostly a single batch.
    private static func batches(_ apps: [SubmittedApp]) -> [[SubmittedApp]] {
        var batches: [[SubmittedApp]] = [[]]
        var size = 0
        for app in apps {
            let bytes = app.encoded.count
            if size + bytes > batchLimit, size > 0 {
                batches.append([])
                size = 0
            }
            size += bytes
            batches[batches.count - 1].append(app)
        }
        return batches
    }

    /// Shows what happens to apps after an order that the chain has applied.
    ///
    /// - Parameter watches: false if it is enough that their containers run.
    /// - Returns: whether all of them work, or have stopped as the operator wants.
    mutating func wait(for names: [String], watches: Bool = true) async throws -> Bool {
        self.names = names
        try await waitUntilRunning(watches: watches) {}
        let apps = try await apps()
        return apps.count == Set(names).count
            && apps.allSatisfy {
                $0.isWorking || !watches && $0.awaitsFirstCheck || $0.isStopped == true && $0.isStopping != true
            }
    }

    /// Returns when every app works or is unlikely to, or at the timeout.
    ///
    /// - Parameter meanwhile: is called while apps wait. If it takes long, that time doesn't count.
    mutating func waitUntilRunning(watches: Bool = true, meanwhile: () async throws -> Void) async throws {
        var shownApps: [String: String] = [:]
        var watch = Watch(isOn: watches)
        var lastNews = ContinuousClock.now
        var shownReason = (text: "", at: ContinuousClock.now)
        while true {
            let height = try await client.planner.head().height
            let apps = try await apps()
            for name in names {
                let line = apps.first { $0.name == name }.map(Self.line) ?? "\(name): another command has removed it"
                guard shownApps.updateValue(line, forKey: name) != line else { continue }
                show(line)
                lastNews = .now
            }
            let open = apps.filter { !watch.isDecided($0, among: apps) }
            let waiting = open.map(\.name)
            if waiting.isEmpty { return }
            let spent = try await ContinuousClock().measure(meanwhile)
            if spent > Self.quietTime { timeout += spent }
            let isQuiet = .now - lastNews > Self.quietTime
            var stuck = StuckApps(apps)
            // A device that has just joined or changed needs a moment to report what it can run.
            if isQuiet { try await stuck.addUnplaceable(of: apps, client.planner) }
            if waiting.allSatisfy(stuck.contains) { return stuck.lines.forEach(show) }
            if isTimedOut, open.allSatisfy(\.isWorking) { return }
            if isTimedOut {
                return show(
                    """
                    \(waiting.joined(separator: ", ")) did not \
                    \(open.contains { $0.isStopping == true } ? "stop" : "start") within \
                    \(timeout.components.seconds) s. The cluster keeps trying: `poise ps` shows the state, \
                    `poise doctor` what may be wrong
                    """)
            }
            if isQuiet, let reason = await failedCheck() {
                // A reason that differs only in its numbers, such as seconds, is not shown again at once.
                let text = reason.filter { !$0.isNumber }
                if text != shownReason.text || .now - shownReason.at > Self.repeatAfter {
                    show("waiting: \(reason)")
                    shownReason = (text, .now)
                }
            }
            try await client.planner.awaitBlock(after: height, atMost: watch.nextLook)
        }
    }

    /// Remembers how apps have begun, to tell when their start is over.
    private struct Watch {
        private let isOn: Bool
        /// Whether each app that was seen starting has to prove nothing more, as after a health check or the trial of
        /// an update.
        private var isProven: [String: Bool] = [:]
        private var runsSince: [String: ContinuousClock.Instant] = [:]

        init(isOn: Bool) { self.isOn = isOn }

        /// The time until the watch of an app ends, or a second if that is sooner.
        var nextLook: Duration {
            let ends = runsSince.values.map { $0 + watchTime - .now }.filter { $0 > .zero }
            return min(ends.min() ?? watchTime, .seconds(1)) + .milliseconds(1)
        }

        mutating func isDecided(_ app: AppStatus, among apps: [AppStatus]) -> Bool {
            if app.isStopped == true { return app.isStopping != true }
            if app.phase == .completed || app.phase == .failed || app.condition?.isCrashLoop == true { return true }
            if !isOn, app.awaitsFirstCheck { return true }
            guard app.phase != .pending, app.phase != .placed else {
                let isTried = app.condition?.kind == .starting || app.reason.hasPrefix(AppStatus.reasonOfUpdate)
                isProven[app.name] = isProven[app.name] == true || isTried
                return false
            }
            guard app.isUpdateWaiting != true, !app.isFollowing(apps) else { return false }
            guard isOn else { return true }
            let since = runsSince[app.name] ?? .now
            runsSince[app.name] = since
            if app.condition?.kind == .unhealthy { return isProven[app.name] == nil || .now - since >= unhealthyTime }
            return app.isWorking && (isProven[app.name] != false || .now - since >= watchTime)
        }
    }

    /// Says which folders keep apps on their devices, and how to change that.
    static func notes(onTies apps: [AppStatus]) -> [String] {
        let lines = apps.compactMap { app -> String? in
            guard let ties = app.ties, !ties.isEmpty else { return nil }
            return
                "note: \(app.name) stays on \(app.node ?? "its device") and waits for it if it fails, "
                + "because it writes to "
                + "\(ties.joined(separator: ", ")) there"
        }
        guard !lines.isEmpty else { return [] }
        let parents = Set(
            apps.flatMap { $0.ties ?? [] }.map { "/" + $0.split(separator: "/").dropLast().joined(separator: "/") })
        let usable = parents.filter { (try? Settings(config: nil, environment: [:]).dataFolders(flag: $0)) == [$0] }
        let folders = usable.filter { folder in !usable.contains { DataName.isBelow(folder, $0) } }.sorted()
        let advice =
            folders.isEmpty
            ? "put it below a folder of POISE_DATA, such as /srv/apps, and run the installer on "
                + "each device with: --data /srv/apps"
            : "add its parent to POISE_DATA. For that, run the installer on each device with: "
                + folders.map { "--data \($0)" }.joined(separator: " ")
        return lines + [
            "note: to let such a folder move with its app, \(advice)",
            "note: an app can also move with a named volume, or with a folder that it only reads (:ro)",
        ]
    }

    private static func line(_ app: AppStatus) -> String {
        let place = app.node.map { " on \($0)" } ?? ""
        let target = app.target.map { " to \($0)" } ?? ""
        let reason = app.reason.isEmpty ? "" : " (\(app.reason))"
        return "\(app.name): \(app.stateName)\(place)\(target)\(reason)"
    }

    /// The output of the first health check that doesn't pass.
    private func failedCheck() async -> String? {
        do {
            let health: Health = try await client.planner.health()
            let checks = health.checks.sorted { $0.key < $1.key }
            return checks.first { $0.value.status != .pass }?.value.output
        } catch {
            return "\(error)"
        }
    }

    private func show(_ text: String) {
        Console.show("[\((ContinuousClock.now - start).components.seconds) s] \(text)")
    }
}

extension AppStatus {
    /// Whether its container runs, and has not passed its health check yet.
    fileprivate var awaitsFirstCheck: Bool { condition?.kind == .starting }
}
