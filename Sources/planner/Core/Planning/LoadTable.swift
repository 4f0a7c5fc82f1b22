import Contracts

/// The four resources in one vector: processor, memory, disk, network. Of apps and loads each lane is in parts per million
/// of the site's average device, so that an app's need is the same number wherever it runs.
typealias Amounts = SIMD4<Int64>

/// The loads of present nodes and the demands of their apps, as ``BalanceStrategy`` computes with them. Nodes and apps have
/// numbers: their places in ``nodes``, which is in ascending order of key, and in ``apps``.
struct LoadTable {
    /// An amount is bounded to this (64 average devices), so that products stay within 64 bits.
    static let amountLimit: Int64 = 1 << 26
    /// Moves in which one device may take part at once: one that arrives and one that leaves. A drain may have more.
    static let movesPerNode = 2
    /// A smaller burst of an app is noise, ppm of an average device.
    private static let leastBurst: Int64 = 20_000

    struct Node {
        let id: NodeID
        /// The load after all running moves.
        var load: Amounts
        /// Memory in use during the moves: an app that moves counts at both ends.
        var heldMemory: Int64
        let capacity: Amounts
        /// 2^20 · 1,000,000 / capacity, so that shares are multiplications.
        let inverse: Amounts
        /// The number of its ``CheckpointFormat``. A node without checkpoints has a number of its own.
        let format: Int
        /// Bytes a second at which it receives moves: as measured, or before the first move what its link has left.
        let bandwidth: Int64
        /// How uncertain its load is: half of the average distance of the samples without apps from their mean, and all that is only guessed.
        var uncertainty: Amounts
        /// Moves in which it can still take part.
        var slots = LoadTable.movesPerNode
        /// Megabytes that moves may still write to it.
        var budget: Int64 = 0

        /// Each of `amounts` in ppm of the capacity.
        func shares(of amounts: Amounts) -> Amounts { (amounts &* inverse) &>> 20 }

        /// The dominant share (Ghodsi et al., "Dominant Resource Fairness", NSDI 2011, section 4): the largest of the four, ppm.
        var share: Int64 { shares(of: load).max() }

        /// What this node would add to the site's potential under `load`: the sum of amount times share over the resources.
        /// For equal devices that is the sum of squared shares, ppm².
        func potential(_ load: Amounts) -> Int64 { (load &* shares(of: load)).wrappedSum() }

        /// By which nodes are ordered: the sum of its squared shares, ppm².
        var weight: Int64 {
            let shares = shares(of: load)
            return (shares &* shares).wrappedSum()
        }
    }

    struct App {
        let name: String
        let demand: Amounts
        /// The part of it that was not measured. Since format 3 it causes no move.
        var guess = Amounts()
        /// The part of it that has not lasted. It causes no move either.
        var burst = Amounts()
        /// Empty unless it runs and may move.
        var moveSize = MoveSize()
        /// Bytes that a move has to ship.
        let memory: Int64
        /// Its node before the plan; nil if it is queued.
        let origin: Int?
        /// Whether the plan may move it, or place it.
        var isMovable: Bool
        /// Nodes that have refused it lately.
        let excludedNodes: [Int]
        /// Its place in ``LoadTable/eligibleNodes``; nil if every node may run it.
        let eligibility: Int?
        /// See ``AppRecord/hostPorts``.
        let hostPorts: [PortMapping]
        /// Of a queued app, the node with its volumes, which alone may get it; -1 if that isn't present, nil without volumes.
        let volumeNode: Int?
        /// Where the plan has it; -1 for nowhere yet.
        var node: Int
        /// Its largest demand, ppm of an average device.
        let size: Int64

        init(
            _ name: String, demand: Amounts, memory: Int64, origin: Int?, isMovable: Bool, excludedNodes: [Int],
            eligibility: Int?, hostPorts: [PortMapping], volumeNode: Int?
        ) {
            self.name = name
            self.demand = demand
            self.memory = memory
            self.origin = origin
            self.isMovable = isMovable
            self.excludedNodes = excludedNodes
            self.eligibility = eligibility
            self.hostPorts = hostPorts
            self.volumeNode = volumeNode
            node = origin ?? -1
            size = demand.max()
        }
    }

    private(set) var nodes: [Node] = []
    /// How many different checkpoint formats there are.
    private(set) var formatCount = 0
    var apps: [App] = []
    /// Those that all nodes have.
    private let commonFeatures: ProcessorFeatures
    /// Whether each node meets all of some needs. Apps with equal needs share an entry.
    private var eligibleNodes: [[Bool]] = []
    private var eligibilityNumbers: [[PlacementNeed]: Int] = [:]
    private var hostPorts: HostPorts
    private let index: [NodeID: Int]
    private let averages: Amounts
    /// Of each node, before the plan.
    private var firstShares: [Amounts] = []

    /// - Parameter coolDown: milliseconds of block time for which an app is left alone after a move.
    init(_ state: SiteState, _ options: PlanningOptions, coolDown: Int64) {
        let reports = state.members.compactMap { member -> (NodeID, LoadMatrix)? in
            guard let record = state.nodes[member.id], record.isPresent, !state.takesNoNewApps(record),
                let load = record.report?.load
            else {
                return nil
            }
            return (member.id, load)
        }
        index = Dictionary(uniqueKeysWithValues: reports.enumerated().map { ($1.0, $0) })
        hostPorts = HostPorts(state)
        let features = reports.map(\.1.facts.features)
        commonFeatures = features.dropFirst().reduce(features.first ?? ProcessorFeatures()) { $0.intersection($1) }
        averages = Self.average(reports.map { Amounts(Resources($0.1.capacity)) })
        var numbers: [CheckpointFormat: Int] = [:]
        for (id, load) in reports {
            let format = CheckpointFormat(load.facts, in: state.format)
            let number = format.flatMap { numbers[$0] } ?? formatCount
            if number == formatCount { formatCount += 1 }
            if let format { numbers[format] = number }
            nodes.append(node(id, load, format: number, state, options.basis))
        }
        apps.reserveCapacity(state.apps.count)
        let records = state.apps.values
        for place in records.indices where records[place].phase.isPlaced && records[place].leadsItsGroup {
            add(records[place], state, options.basis, coolDown)
        }
        firstShares = nodes.map { $0.shares(of: $0.load) }
    }

    private static func average(_ capacities: [Amounts]) -> Amounts {
        var sums: [Int128] = [0, 0, 0, 0]
        for capacity in capacities { for lane in 0..<4 { sums[lane] += Int128(capacity[lane]) } }
        let count = Int128(max(1, capacities.count))
        var average = Amounts()
        for lane in 0..<4 { average[lane] = max(1, Int64(sums[lane] / count)) }
        return average
    }

    /// Absolute amounts in ppm of the average device.
    private func normalised(_ resources: Resources) -> Amounts {
        var result = Amounts(resources)
        for lane in 0..<4 where result[lane] != 0 {
            let ppm = result[lane].multipliedFullWidth(by: 1_000_000)
            let isSmall = ppm.high < averages[lane] / 2 && ppm.high >= 0
            let quotient = isSmall ? averages[lane].dividingFullWidth(ppm).quotient : Self.amountLimit
            result[lane] = min(Self.amountLimit, max(0, quotient))
        }
        return result
    }

    private func node(
        _ id: NodeID, _ matrix: LoadMatrix, format: Int, _ state: SiteState, _ basis: PlanningOptions.Basis
    ) -> Node {
        // A device is worth at least a 64th of the average, so that products stay within 64 bits.
        let capacity = normalised(Resources(matrix.capacity)).replacing(lessThan: 15_625)
        let shown = Resources(matrix.device, of: matrix.capacity)
        let rest = basis == .effective ? state.nodes[id]?.steadyBase?.mean ?? shown : shown
        let load = normalised(rest)
        let link = Int64(matrix.capacity.networkBytesPerSecond)
        var node = Node(
            id: id, load: load, heldMemory: load[1], capacity: capacity,
            inverse: Amounts(repeating: 1_000_000 << 20) / capacity, format: format,
            bandwidth: state.nodes[id]?.measuredBandwidth ?? max(1, max(link / 100, link - rest.network)),
            uncertainty: (state.nodes[id]?.steadyBase).map { normalised($0.deviation) / 2 } ?? Amounts())
        node.uncertainty &+= node.shares(of: normalised(state.burst(on: id)))
        node.budget = state.remainingBudget(of: id)
        return node
    }

    private mutating func add(
        _ app: AppRecord, _ state: SiteState, _ basis: PlanningOptions.Basis, _ coolDown: Int64
    ) {
        guard let number = number(app, at: app.move?.to ?? app.node, state, coolDown) else {
            if let source = app.node.flatMap({ index[$0] }) { nodes[source].slots -= app.move == nil ? 0 : 1 }
            return
        }
        let demand = apps[number].demand
        let node = apps[number].node
        if basis == .effective {
            nodes[node].load &+= demand
            nodes[node].uncertainty &+= apps[number].guess &+ nodes[node].shares(of: apps[number].burst)
            nodes[node].heldMemory += demand[1]
        }
        guard app.move != nil else { return }
        nodes[node].slots -= 1
        if let source = app.node.flatMap({ index[$0] }) {
            nodes[source].slots -= 1
            nodes[source].heldMemory += demand[1]
        }
    }

    /// Adds an app that runs on `node` or moves there.
    /// - Returns: its number; nil if the node isn't present.
    private mutating func number(
        _ app: AppRecord, at node: NodeID?, _ state: SiteState, _ coolDown: Int64
    ) -> Int? {
        guard let node = node.flatMap({ index[$0] }) else { return nil }
        func isMovable(_ app: AppRecord) -> Bool {
            let isKnown =
                app.measuredIncarnation == app.incarnation || state.time - app.since >= PaperStrategy.scoreTimeout
            // An app stays while it may still return to its former node.
            let hasRested = (app.movedAt == 0 || state.time - app.movedAt >= coolDown) && app.former == nil
            return app.phase == .running && state.mayBalance(app) && isKnown && hasRested
        }
        let others = app.group.dropFirst().compactMap { state.apps[$0] }
        let mayMove = isMovable(app) && others.allSatisfy(isMovable) && others.count < MoveOrder.groupLimit
        let moveSize = mayMove ? state.moveSize(of: app) : nil
        enter(app, with: others, state, origin: node, isMovable: moveSize != nil)
        let number = apps.count - 1
        guard state.supports(.moveCosts) else { return number }
        apps[number].moveSize = moveSize ?? MoveSize()
        var burst = normalised(state.burst(of: app))
        for other in others { burst &+= normalised(state.burst(of: other)) }
        apps[number].burst = pointwiseMin(burst, apps[number].demand)
        if isBursting(number) { apps[number].isMovable = false }
        return number
    }

    /// Whether most of an app's use of some resource is a burst.
    func isBursting(_ app: Int) -> Bool {
        (0..<4).contains { apps[app].burst[$0] > max(Self.leastBurst, apps[app].demand[$0] / 2) }
    }

    /// The part of a move's gain that is due to the app's own burst, ppm².
    func gain(ofBurst app: Int, from origin: Int, to node: Int) -> Int64 {
        guard apps[app].burst != .zero else { return 0 }
        let difference = firstShares[origin] &- firstShares[node] &- nodes[node].shares(of: apps[app].demand)
        return (apps[app].burst &* pointwiseMax(difference, .zero)).wrappedSum() &* 2
    }

    /// Megabytes that are written to a node if the plan has the app there.
    func writes(of app: Int, to node: Int) -> Int64 {
        node == apps[app].origin ? 0 : apps[app].moveSize.megabytes(to: nodes[node].id)
    }

    /// Adds a queued app, which has no node yet.
    /// - Returns: its number.
    mutating func enter(queued app: AppRecord, _ state: SiteState) -> Int {
        enter(app, state, origin: nil, isMovable: true)
        return apps.count - 1
    }

    /// - Parameter others: those that move with it. They all count as one app.
    private mutating func enter(
        _ app: AppRecord, with others: [AppRecord] = [], _ state: SiteState, origin: Int?, isMovable: Bool
    ) {
        var (amounts, guess, memory) = (Amounts(), Amounts(), Int64(0))
        var (excludedNodes, needs, hostPorts): ([Int], [PlacementNeed], [PortMapping]) = ([], [], [])
        func add(_ app: AppRecord) {
            let demand = app.steadyDemand ?? app.demand ?? Resources(cpu: state.parameters.declaredDemand)
            amounts = pointwiseMin(amounts &+ normalised(demand), Amounts(repeating: Self.amountLimit))
            if state.supports(.guessedDemand), app.steadyDemand ?? app.demand == nil { guess &+= normalised(demand) }
            memory = memory.addingReportingOverflow(demand.ram).overflow ? .max : memory + demand.ram
            for exclusion in app.exclusions where exclusion.until > state.time {
                if let node = index[exclusion.node] { excludedNodes.append(node) }
            }
            if !app.hostPorts.isEmpty { hostPorts += app.hostPorts }
            guard isMovable else { return }
            if !app.needs.isEmpty || app.dependsOnData { needs += state.needs(of: app) }
            // Only a running app has chosen its code.
            if origin != nil, !app.features.isSubset(of: commonFeatures) { needs.append(.features(app.features)) }
        }
        add(app)
        for other in others { add(other) }
        apps.append(
            App(
                app.name, demand: amounts, memory: memory, origin: origin, isMovable: isMovable,
                excludedNodes: excludedNodes,
                eligibility: needs.isEmpty ? nil : eligibility(for: needs, state),
                hostPorts: hostPorts, volumeNode: origin == nil ? app.volumeNode.map { index[$0] ?? -1 } : nil))
        apps[apps.count - 1].guess = pointwiseMin(guess, amounts)
    }

    private mutating func eligibility(for needs: [PlacementNeed], _ state: SiteState) -> Int {
        if let known = eligibilityNumbers[needs] { return known }
        eligibilityNumbers[needs] = eligibleNodes.count
        eligibleNodes.append(nodes.map { state.refusal(of: needs, on: $0.id) == nil })
        return eligibleNodes.count - 1
    }

    /// Whether a node may get the app: it meets its needs, has not refused it lately, and can restore its checkpoint.
    func admits(_ node: Int, _ app: Int) -> Bool {
        if let volumeNode = apps[app].volumeNode, volumeNode != node { return false }
        if !hasFreePorts(node, app) || writes(of: app, to: node) > nodes[node].budget { return false }
        if let eligibility = apps[app].eligibility, !eligibleNodes[eligibility][node] { return false }
        if let origin = apps[app].origin, nodes[origin].format != nodes[node].format { return false }
        return !apps[app].excludedNodes.contains(node)
    }

    private func hasClaims(_ app: Int) -> Bool { hostPorts.concerns(apps[app].name, apps[app].hostPorts) }

    private func hasFreePorts(_ node: Int, _ app: Int) -> Bool {
        !hasClaims(app)
            || hostPorts.refusal(of: apps[app].name, apps[app].hostPorts, on: nodes[node].id) == nil
    }

    /// Whether any present node may run the app, now or after an exclusion has ended.
    func isPlaceable(_ app: Int) -> Bool {
        if let volumeNode = apps[app].volumeNode {
            return volumeNode >= 0 && apps[app].eligibility.map { eligibleNodes[$0][volumeNode] } ?? true
        }
        guard apps[app].eligibility != nil || hasClaims(app) else { return true }
        return nodes.indices.contains { node in
            apps[app].eligibility.map { eligibleNodes[$0][node] } ?? true && hasFreePorts(node, app)
        }
    }

    /// The number of a present node.
    func number(of node: NodeID) -> Int? { index[node] }

    /// Moves an app from its node in the plan to another. The caller counts slots.
    mutating func put(_ app: Int, on node: Int) {
        let demand = apps[app].demand
        let old = apps[app].node
        if old >= 0 {
            nodes[old].load &-= demand
            nodes[old].budget += writes(of: app, to: old)
            nodes[old].uncertainty &-= apps[app].guess
            // The memory of an app that moves is free only once the move has ended.
            if old != apps[app].origin { nodes[old].heldMemory -= demand[1] }
        }
        nodes[node].load &+= demand
        nodes[node].uncertainty &+= apps[app].guess
        if node != apps[app].origin { nodes[node].heldMemory += demand[1] }
        nodes[node].budget -= writes(of: app, to: node)
        apps[app].node = node
        if hasClaims(app) { hostPorts.add(apps[app].hostPorts, of: apps[app].name, on: nodes[node].id) }
    }

    mutating func useSlots(_ slots: Int, of node: Int) { nodes[node].slots -= slots }
}

extension Amounts {
    fileprivate init(_ resources: Resources) {
        self.init(resources.cpu, resources.ram, resources.disk, resources.network)
    }

    fileprivate func replacing(lessThan least: Int64) -> Amounts {
        let floor = Amounts(repeating: least)
        return replacing(with: floor, where: self .< floor)
    }
}
