import Contracts

/// What the balancer's moves have written to a node, in the day that began with the first of them.
struct SpentBudget: FieldCodable, Hashable {
    static let day: Int64 = 86_400_000

    var megabytes: Int64
    /// Block time at which the day ends, milliseconds.
    var until: Int64

    static let fields = ByteFields(Self.init, .value(\.megabytes), .value(\.until))
}

/// What a move of an app and its group writes to its target.
struct MoveSize {
    /// A standby lacks only the latest changes. They are taken to be this fraction of the files.
    private static let standbyDivisor: Int64 = 20

    /// Megabytes of all files.
    var files: Int64 = 0
    /// The nodes that have a standby of them.
    var standbys: [NodeID] = []

    func megabytes(to node: NodeID) -> Int64 { standbys.contains(node) ? files / Self.standbyDivisor : files }
}

/// The balancer may write only so much to a node in a day, because SD cards wear out. Since format 4.
extension SiteState {
    /// Megabytes for each node and day.
    var moveBudget: Int64 { Int64(parameters.moveBudget ?? SiteParameters.standardMoveBudget) }

    /// Megabytes.
    func remainingBudget(of node: NodeID) -> Int64 { max(0, moveBudget - (spentBudget(of: node)?.megabytes ?? 0)) }

    private func spentBudget(of node: NodeID) -> SpentBudget? {
        nodes[node]?.spentBudget.flatMap { $0.until > time ? $0 : nil }
    }

    /// Nil until its node has measured the files.
    func moveSize(of app: AppRecord) -> MoveSize? {
        guard supports(.moveCosts), let node = app.node, let sizes = nodes[node]?.report?.load.storage?.sizes else {
            return MoveSize()
        }
        var size = MoveSize(standbys: standbys(of: app))
        for name in app.group.isEmpty ? [app.name] : app.group {
            guard let measured = sizes.first(where: { $0.app == name }) else { return nil }
            size.files += Int64(measured.megabytes)
        }
        return size
    }

    /// Counts a move when it begins: one that fails has written, too.
    mutating func spendBudget(on move: Move) {
        guard let app = apps[move.app], app.move?.cause == .balance || app.move?.cause == .memory,
            let megabytes = moveSize(of: app)?.megabytes(to: move.to), megabytes > 0
        else { return }
        var spent = spentBudget(of: move.to) ?? SpentBudget(megabytes: 0, until: time + SpentBudget.day)
        spent.megabytes += megabytes
        nodes[move.to]?.spentBudget = spent
    }

    /// Why the budget keeps the balancer from moving an app to a node, for people; nil if it doesn't.
    func budgetRefusal(of app: AppRecord, on node: NodeID) -> String? {
        guard parameters.strategy != PaperStrategy.name, app.phase == .running,
            let megabytes = moveSize(of: app)?.megabytes(to: node), megabytes > remainingBudget(of: node)
        else { return nil }
        let budget = "the balancer's daily budget of \(moveBudget) MB (poise configure --move-budget-mb)"
        guard megabytes <= moveBudget, let spent = spentBudget(of: node) else {
            return "a move would write \(megabytes) MB, more than \(budget)"
        }
        return "a move would write \(megabytes) MB, and for \(Self.words(spent.until - time)) "
            + "only \(remainingBudget(of: node)) MB are left of \(budget)"
    }
}
