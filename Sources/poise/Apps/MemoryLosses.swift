import Contracts
import PlannerDocuments

/// Tells which apps lose their memory while a command runs.
struct MemoryLosses {
    /// An app that has lost its memory, as JSON.
    struct Entry: Encodable {
        var app: String
        var node: String?
        var reason: String
        var isPlanned: Bool

        var text: String { "\(app) has lost its memory\(isPlanned ? "" : " unexpectedly"): \(reason)" }
    }

    private var known: [String: MemoryLoss] = [:]
    /// They had no memory to lose.
    private let crashing: Set<String>
    /// In the order in which they were seen.
    private(set) var all: [Entry] = []

    /// - Parameter apps: as they are before the command changes something.
    init(before apps: [AppStatus]) {
        crashing = Set(
            apps.filter { $0.condition?.isCrash == true || $0.phase == .pending && $0.node == nil }.map(\.name))
        for app in apps { known[app.name] = app.memoryLoss }
    }

    var areAllPlanned: Bool { all.allSatisfy(\.isPlanned) }

    /// The chain may learn only during a move that an app had been restarted just before it.
    mutating func ignoreLosses(beforeMoveOf apps: [AppStatus]) {
        for app in apps where app.memoryLoss.map({ $0.incarnation < app.incarnation }) == true {
            known[app.name] = app.memoryLoss
        }
    }

    /// Adds the losses of these apps that are new.
    mutating func add(_ apps: [AppStatus]) {
        for app in apps where !crashing.contains(app.name) {
            guard let loss = app.memoryLoss, known.updateValue(loss, forKey: app.name) != loss else { continue }
            all.append(Entry(app: app.name, node: app.node, reason: loss.reason, isPlanned: loss.isPlanned))
        }
    }

    /// What happens to the apps of nodes that are removed from the site: a line for each.
    static func forecast(_ apps: [AppStatus], without nodes: [String]) -> [String] {
        apps.filter { $0.node.map(nodes.contains) == true && $0.phase != .completed && $0.phase != .failed }.map {
            app in
            guard let copy = app.copies.first(where: { !nodes.contains($0.node) }) else {
                return "\(app.name) loses its memory: it restarts on another device, without its files"
            }
            if let socket = copy.unheldSocket {
                return
                    "\(app.name) restarts on \(copy.node), and may lack writes that it confirmed through \(socket)"
            }
            if copy.isCurrent == true { return "\(app.name) restarts on \(copy.node), with all confirmed writes" }
            let place = "its snapshot on \(copy.node), which is \((copy.age + 500) / 1_000) s old"
            return app.copiesHaveMemory == true
                ? "\(app.name) goes on from \(place)"
                : "\(app.name) loses its memory: it restarts with the files of \(place)"
        }
    }
}
