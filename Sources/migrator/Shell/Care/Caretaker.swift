import Contracts
import Logging
import MigratorCore
import Runtime

/// Does the chores that the chain gives this device, and reports each. What a crash interrupts is still due, and begins again.
struct Caretaker: Sendable {
    /// Chores of different lanes run at the same time, so that a long trial holds up no backup.
    private enum Lane: CaseIterable {
        case backups, checks, host, exchanges, transfers

        init(_ chore: Chore, _ chores: DeviceChores) {
            switch chore.kind {
            case .backup: self = .backups
            case .image, .trial, .check: self = .checks
            case .exchange: self = .exchanges
            case .transfer: self = chores.transfer(of: chore)?.step == .copying ? .transfers : .exchanges
            case .system, .restart, .upgrade: self = .host
            }
        }
    }

    let newestChores: NewestValue<DeviceChores?>
    let planner: PlannerClient
    let backups: AppBackups
    let restoreTest: RestoreTest
    let newerImage: NewerImage
    let secrets: SiteSecretStore
    let host: HostChores
    let access: DataAccess
    let transfers: DataTransfers
    private let log = Logger(label: "care")

    /// Until the task is cancelled.
    func run() async throws {
        try? await restoreTest.removeContainers()
        try await withThrowingTaskGroup(of: Void.self) { group in
            for lane in Lane.allCases { group.addTask { [self] in try await work(on: lane) } }
            try await group.waitForAll()
        }
    }

    private func work(on lane: Lane) async throws {
        var failedTests: Set<UInt64> = []
        while true {
            try Task.checkCancellation()
            for await _ in newestChores.values() {
                if lane == .backups { await backups.prune() }
                if lane == .exchanges {
                    let due = newestChores.current??.due.filter { [.exchange, .transfer].contains($0.kind) } ?? []
                    await access.exchanges.removeExpired(besides: Set(due.compactMap { UInt64($0.subject) }))
                }
                while let chores = newestChores.current ?? nil,
                    let chore = chores.due.first(where: { Lane($0, chores) == lane })
                {
                    try await finish(chore, chores, &failedTests)
                }
            }
        }
    }

    /// After a project's backup has failed, its other apps are due under the same number.
    private func isDue(_ chore: Chore) -> Bool {
        newestChores.current??.due.contains { $0.number == chore.number && $0.subject == chore.subject } == true
    }

    /// - Parameter failedTests: the numbers of restore tests that have failed here. Each waits for room only once, or a
    ///   backup that fits on no disk would fill one after the other without end.
    private func finish(_ chore: Chore, _ chores: DeviceChores, _ failedTests: inout Set<UInt64>) async throws {
        var result = ChoreResult(kind: chore.kind, subject: chore.subject, number: chore.number)
        let began = MonotonicClock.nowMilliseconds()
        do {
            let isCancellable = [.host, .transfers].contains(Lane(chore, chores))
            result = try await isCancellable ? whileDue(chore, chores, result) : perform(chore, chores, result)
        } catch {
            try Task.checkCancellation()
            // Another device has the app now, it is moving, or its data is half exchanged. The chore is still due.
            if ["moved", "moving", "unfinished"].contains((error as? Problem)?.code) {
                return try await Task.sleep(for: .seconds(5))
            }
            let isFirstFailure = chore.kind == .trial && failedTests.insert(chore.number).inserted
            if isFirstFailure, try await restoreTest.findsRoom(after: error, while: { isDue(chore) }) { return }
            result.failure = Self.bounded("\(error)")
            // The chain reads a cause only in the result of a transfer.
            if chore.kind == .transfer {
                result.cause = (error as? Problem).flatMap { Receipt.Cause(rawValue: $0.code) }
            }
        }
        result.note = Self.bounded(result.note)
        log.log(
            level: result.failure == nil ? .info : .warning,
            "\(chore.kind.rawValue) of \(chore.subject): \(result.failure ?? result.note)",
            metadata: ["ms": "\(MonotonicClock.nowMilliseconds() - began)"])
        repeat {
            try? await planner.send(result)
            for _ in 0..<50 where isDue(chore) { try await Task.sleep(for: .milliseconds(100)) }
        } while isDue(chore)
    }

    private static func bounded(_ text: String) -> String {
        let line = String(text.map { $0.isNewline ? " " : $0 })
        return String(decoding: line.utf8.prefix(Receipt.textLimit - 4), as: UTF8.self)
    }

    /// Gives up when the chain has.
    private func whileDue(_ chore: Chore, _ chores: DeviceChores, _ result: ChoreResult) async throws -> ChoreResult {
        try await withThrowingTaskGroup(of: ChoreResult.self) { group in
            defer { group.cancelAll() }
            group.addTask { [self] in try await perform(chore, chores, result) }
            group.addTask { [self] in
                while isDue(chore) { try await Task.sleep(for: .seconds(1)) }
                throw Problem(409, "cancelled", "the cluster no longer waits for it")
            }
            return try await group.next() ?? result
        }
    }

    private func perform(_ chore: Chore, _ chores: DeviceChores, _ empty: ChoreResult) async throws -> ChoreResult {
        var result = empty
        func target() throws -> BackupTarget {
            guard let target = chores.target(at: chore.place) else {
                throw Problem(409, "no-repository", "the cluster makes no backups")
            }
            return target
        }
        switch chore.kind {
        case .backup:
            result.note = try await backups.save(chore, to: try target()) { [newestChores] in
                let next = newestChores.current??.due.first { $0.kind == .backup }
                return next?.number == chore.number && next?.devices == chore.devices
            }
            result.companions = chore.apps.filter { $0 != chore.subject }
        case .trial: result.note = try await restoreTest.run(chore, from: try target())
        case .check: result.note = try await backups.check(try target())
        case .exchange: try await access.exchange(UInt64(chore.subject) ?? 0, rollback: chore.rollback) { isDue(chore) }
        case .transfer:
            guard let record = chores.transfer(of: chore) else {
                throw Problem(409, "refused", "its record is missing")
            }
            result.note = try await transfers.perform(record) { isDue(chore) }
        case .image:
            let site = try await planner.site()
            (result.image, result.note) = try await newerImage.find(
                for: try await planner.specification(of: chore.subject), besides: chore.rejectedImage,
                age: chores.imageAge, now: site.time)
            if result.image != nil { result.companions = try await foreignClients(of: chore, among: site.apps) }
        case .system, .restart, .upgrade: result.needsRestart = try await host.perform(chore)
        }
        return result
    }

    /// Only a device can tell, because the chain has the settings of apps encrypted.
    private func foreignClients(of chore: Chore, among apps: [AppSpecification]) async throws -> [String] {
        let used = apps.filter { chore.apps.contains($0.name) && $0.name != chore.subject }
        var clients: [String] = []
        for app in apps where !used.isEmpty && clients.count < AppSpecification.listLimit {
            if used.contains(where: try await secrets.decrypt(app).isForeignClient) { clients.append(app.name) }
        }
        return clients
    }
}
