/// Computes one plan of ``BalanceStrategy``: places queued apps, then levels loads.
struct Balancer {
    /// A step compares so many of the most loaded nodes with so many of the least loaded.
    static let width = 12
    /// Milliseconds of shipping memory that double a move's price.
    private static let shipping: Int64 = 10_000
    /// Megabytes of files that do the same.
    private static let writing: Int64 = 1_000
    /// Apps below this size, in ppm of an average device, move at a lower price.
    private static let smallSize: Int64 = 50_000

    private(set) var table: LoadTable
    var order: LoadOrder
    /// The price of a move that ships no memory, for an app that isn't small.
    let price: Int64
    /// The price for the smallest app that may move.
    private(set) var leastPrice: Int64
    /// The apps that may move.
    var movableApps: AppsByNode
    /// Apps that have got a node, or another one, in this plan.
    private var changed: Set<Int> = []
    /// How many of them are on each node.
    private(set) var changedApps: [Int]
    private(set) var assigned: [Int] = []
    private(set) var moves = 0
    var cache: ChangeCache

    /// - Parameter price: of a move, by the number of nodes.
    init(_ table: consuming LoadTable, price: (Int) -> Int64) {
        self.price = price(table.nodes.count)
        leastPrice = self.price
        order = LoadOrder(table.nodes.map(\.weight))
        movableApps = AppsByNode(nodes: table.nodes.count, apps: table.apps.count)
        changedApps = Array(repeating: 0, count: table.nodes.count)
        cache = ChangeCache(nodes: table.nodes.count)
        for app in table.apps.indices where table.apps[app].isMovable {
            movableApps.insert(app, on: table.apps[app].node, table.apps)
            leastPrice = min(leastPrice, Self.price(self.price, ofSize: table.apps[app].size))
        }
        self.table = table
    }

    var plan: Plan {
        let moved = changed.filter { table.apps[$0].origin != nil }.sorted {
            table.apps[$0].name < table.apps[$1].name
        }
        return Plan(
            assignments: assigned.map {
                Assignment(app: table.apps[$0].name, node: table.nodes[table.apps[$0].node].id)
            },
            moves: moved.compactMap { app in
                table.apps[app].origin.map {
                    Move(
                        app: table.apps[app].name, from: table.nodes[$0].id,
                        to: table.nodes[table.apps[app].node].id)
                }
            })
    }

    // MARK: Placing

    /// Gives queued apps a node: largest first, of equal ones the one that has waited longer.
    mutating func place(_ state: SiteState, limit: Int) {
        // Of a long queue only the oldest: else later, larger apps would keep small ones waiting for ever. Apps that no node may
        // run don't count.
        var queued: [(app: Int, failedNodes: [Int], preferred: Int?)] = []
        let most = limit > .max / 4 ? limit : limit * 4
        for name in state.queue {
            if queued.count >= most { break }
            guard let record = state.apps[name] else { continue }
            let app = table.enter(queued: record, state)
            guard table.isPlaceable(app) else { continue }
            let failedNodes = record.failedNodes.compactMap { table.number(of: $0) }
            let preferred = record.volumeNode ?? record.preferredNode ?? record.keptOn
            queued.append((app, failedNodes, preferred.flatMap { table.number(of: $0) }))
        }
        queued.sort { (table.apps[$1.app].size, $0.app) < (table.apps[$0.app].size, $1.app) }
        for (app, failedNodes, preferred) in queued where assigned.count < limit {
            if let preferred, table.admits(preferred, app) {
                // Holds even if the app doesn't fit there, and levelling doesn't move it in the same plan.
                assign(app, to: preferred, isFixed: true)
            } else if let node = bestNode(for: app, except: failedNodes) ?? bestNode(for: app, except: []) {
                assign(app, to: node, isFixed: false)
            }
        }
    }

    /// The node whose potential the app raises least, of the least loaded that can take it.
    private func bestNode(for app: Int, except failedNodes: [Int]) -> Int? {
        var best: (node: Int, added: Int64)?
        var seen = 0
        for number in order.ascending {
            guard seen < Self.width else { break }
            let node = table.nodes[number]
            let load = node.load &+ table.apps[app].demand
            guard !failedNodes.contains(number), table.admits(number, app), fits(number, load, gaining: app) else {
                continue
            }
            seen += 1
            let added = node.potential(load) - node.potential(node.load)
            if best.map({ added < $0.added }) ?? true { best = (number, added) }
        }
        return best?.node
    }

    private mutating func assign(_ app: Int, to node: Int, isFixed: Bool) {
        table.put(app, on: node)
        order.update(node, table.nodes[node].weight)
        assigned.append(app)
        if isFixed { return }
        movableApps.insert(app, on: node, table.apps)
        changed.insert(app)
        changedApps[node] += 1
    }

    // MARK: Rules

    /// The change in price if the plan has the app on `node` instead.
    func cost(of app: Int, to node: Int) -> Int64 {
        guard let origin = table.apps[app].origin else { return 0 }
        let here = table.apps[app].node
        return price(of: app, from: origin, to: node) - price(of: app, from: origin, to: here)
    }

    private func price(of app: Int, from origin: Int, to node: Int) -> Int64 {
        guard origin != node else { return 0 }
        let clear = Self.price(self.price, ofSize: table.apps[app].size)
        // An app of size m gains 2·m·d by a difference of d, so a gain must exceed what the uncertainty of the two loads makes.
        let uncertainty = table.nodes[origin].uncertainty &+ table.nodes[node].uncertainty
        let wear = clear / Self.writing * min(table.writes(of: app, to: node), 1_000 * Self.writing)
        let burst = table.gain(ofBurst: app, from: origin, to: node)
        let price = clear &+ wear &+ burst &+ (table.apps[app].demand &* uncertainty).wrappedSum() &* 2
        let memory = table.apps[app].memory
        guard memory > 0 else { return price }
        let bandwidth = min(table.nodes[origin].bandwidth, table.nodes[node].bandwidth)
        let milliseconds = min(3_600_000, Int64(clamping: Int128(memory) * 1_000 / Int128(bandwidth)))
        return price + clear / Self.shipping * milliseconds
    }

    /// Below a twentieth of a device the price is in proportion to the size: at the full price no difference between two nodes
    /// would be worth moving a small app, and its pause stops little work.
    private static func price(_ price: Int64, ofSize size: Int64) -> Int64 {
        size >= smallSize ? price : max(1, price / smallSize * max(size, smallSize / 50))
    }

    /// Whether the nodes have slots for the moves of a change: an app whose node in the plan isn't its own takes one at both ends.
    func hasSlots(_ app: Int, _ other: Int?, _ from: Int, _ to: Int) -> Bool {
        func taken(_ app: Int, at place: Int, of node: Int) -> Int {
            guard let origin = table.apps[app].origin, place != origin else { return 0 }
            return node == origin || node == place ? 1 : 0
        }
        func isWithin(_ node: Int) -> Bool {
            var change = taken(app, at: to, of: node) - taken(app, at: from, of: node)
            if let other { change += taken(other, at: from, of: node) - taken(other, at: to, of: node) }
            return change <= 0 || change <= table.nodes[node].slots
        }
        guard isWithin(from), isWithin(to), table.apps[app].origin.map(isWithin) ?? true else { return false }
        return other.flatMap { table.apps[$0].origin }.map(isWithin) ?? true
    }

    /// Whether `node` can carry `load` with `app` added to it. Memory is needed at both ends until a move has ended.
    func fits(_ node: Int, _ load: Amounts, gaining app: Int) -> Bool {
        let site = table.nodes[node]
        let excess = site.shares(of: load).max()
        guard excess <= 1_000_000 || excess < site.share else { return false }
        let memory = table.apps[app].demand[1]
        return memory == 0 || table.apps[app].origin == node || site.heldMemory + memory <= site.capacity[1]
    }

    /// Moves an app in the plan to another node.
    mutating func move(_ app: Int, to node: Int) {
        let (here, origin) = (table.apps[app].node, table.apps[app].origin)
        movableApps.remove(app, from: here)
        movableApps.insert(app, on: node, table.apps)
        if changed.remove(app) != nil { changedApps[here] -= 1 }
        if node != origin {
            changed.insert(app)
            changedApps[node] += 1
        }
        if let origin {
            if here == origin { moves += 1 }
            if node == origin { moves -= 1 }
            table.useSlots(here == origin ? 1 : node == origin ? -1 : 0, of: origin)
            if here != origin { table.useSlots(-1, of: here) }
            if node != origin { table.useSlots(1, of: node) }
        }
        table.put(app, on: node)
    }
}
