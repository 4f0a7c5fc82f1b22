import Contracts

/// What a node that shuts down still waits for.
public struct ShutdownProgress: Sendable {
    /// Apps that are on their way from or to the node, or will be.
    public private(set) var moving: [String] = []
    /// Apps on the node whose newest copy is from before the shutdown.
    public private(set) var copying: [String] = []
    /// For people: what becomes of the apps that are still there.
    public private(set) var summary: [String] = []

    /// - Parameter elapsed: milliseconds from the beginning of the shutdown to the newest block.
    public init(of name: String, nodes: [NodeStatus], apps: [AppStatus], elapsed: Int64) {
        let stuck = nodes.first { $0.name == name }?.stuck ?? [:]
        let answering = Set(nodes.filter(\.reachable).map(\.name))
        for app in apps where app.node == name || app.target == name {
            guard app.phase == .running || app.phase == .moving else { continue }
            if app.phase == .moving || stuck[app.name] == nil { moving.append(app.name) }
            guard app.node == name else { continue }
            var line = "\(app.name) stays: \(stuck[app.name] ?? "it has not moved in time")"
            if let copy = app.copies.first, copy.isCurrent == true {
                line += ". Its standby on \(copy.node) is in sync"
            } else if let copy = app.copies.first {
                if copy.age >= elapsed, app.copies.contains(where: { answering.contains($0.node) }) {
                    copying.append(app.name)
                }
                line += ". Its snapshot on \(copy.node) is \(copy.age / 1_000) s old"
            }
            summary.append(line)
        }
        if summary.isEmpty { summary = ["no app runs on \(name) any more"] }
    }
}
