import Contracts

/// Apps that were stopped so that their data can be exchanged. The journal keeps them until they may start again.
public struct StoppedApps: Codable, Hashable, Sendable {
    /// The app whose operation exchanges the data.
    var owner: String?
    var apps: [AppIncarnation]
}

/// Who holds which apps. Only its holder pauses and resumes a held app, unless a ``PauseReason`` applies to it.
///
/// A holder gets all its apps at once or none, so holders can't wait for each other in a circle. They never share a
/// pause, because Docker doesn't count pauses. A snapshot's hold is not journalled: after a crash the machine resumes
/// each container that has neither a holder nor a reason.
struct Pauses: Sendable {
    enum Holder: Hashable, Sendable {
        case snapshot(SnapshotID)
        /// A crash has interrupted the exchange of data by this app's operation, which will be repeated.
        case interruptedRollback(of: String?)
    }

    /// Milliseconds for which apps wait for that repetition. The app that goes back may itself be waiting for them.
    private static let rollbackTimeout: Int64 = 60_000

    private var holds: [Holder: Set<String>] = [:]
    /// When interrupted rollbacks lose their apps; nil if there were none, or no placement has arrived yet.
    private(set) var rollbackDeadline: Int64?

    init(_ journal: Journal) {
        for stopped in journal.stopped ?? [] {
            hold(Set(stopped.apps.map(\.app)), for: .interruptedRollback(of: stopped.owner))
        }
    }

    func isHeld(_ app: String) -> Bool { holds.values.contains { $0.contains(app) } }
    func holders(of app: String) -> [Holder] { holds.filter { $0.value.contains(app) }.map(\.key) }
    func apps(of holder: Holder) -> Set<String>? { holds[holder] }

    /// A listing may show these in the middle of a pause.
    var appsOfSnapshots: Set<String> {
        Set(holds.filter { if case .snapshot = $0.key { true } else { false } }.values.joined())
    }

    mutating func hold(_ apps: Set<String>, for holder: Holder) { holds[holder, default: []].formUnion(apps) }
    mutating func release(_ holder: Holder) -> Set<String> { holds.removeValue(forKey: holder) ?? [] }

    /// Whether interrupted rollbacks have had their time, which begins with the first call.
    mutating func isRollbackOverdue(_ now: Int64) -> Bool {
        let deadline = rollbackDeadline ?? now + Self.rollbackTimeout
        rollbackDeadline = deadline
        return now >= deadline
    }
}

extension Journal {
    /// Has the apps that were stopped for this one started again, whatever their restart policy is.
    mutating func releaseStopped(for owner: String?) {
        let all = stopped ?? []
        let others = all.filter { $0.owner != owner }
        interrupted = Set(interrupted + all.filter { $0.owner == owner }.flatMap(\.apps)).sorted()
        stopped = others.isEmpty ? nil : others
    }
}
