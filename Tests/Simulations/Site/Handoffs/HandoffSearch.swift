public import Contracts

/// One move of an app between two devices, with every combination of so many faults: before each effect of the two migrators, and at
/// each message between them. It does the same for a ``SnapshotScenario``.
public struct HandoffSearch: Sendable {
    /// A combination of faults that breaks a rule.
    public struct Finding: Sendable, CustomStringConvertible {
        var faults: [Int: PlannedFaults.Kind]
        var violations: [String]

        public var description: String {
            let faults = faults.sorted { $0.key < $1.key }.map { "\($0.value) at moment \($0.key)" }
            return "with \(faults.isEmpty ? "no fault" : faults.joined(separator: " and ")): "
                + violations.joined(separator: "\n")
        }
    }

    public struct Result: Sendable {
        public var moves = 0
        /// How many of them brought the app to its new device.
        public var completed = 0
        /// Snapshots that were completed.
        public var snapshots = 0
        public var findings: [Finding] = []
    }

    /// Whether a second app moves together with the first, and how.
    public enum Company: String, Sendable, CaseIterable { case alone, live, cold }

    public var company: Company
    /// What the app does while its device has no lease.
    public var policy: IsolationPolicy
    /// Whether it takes long to copy the app while it runs.
    public var isLarge: Bool
    /// A safety rule that is broken on purpose.
    public var mutant: SimulatedSite.Mutant?
    /// Whether each crash and power cut also takes migrator's journal.
    public var losesJournals = false
    private var scenario: SnapshotScenario?
    private var bug: SnapshotScenario.Bug?

    public init(_ scenario: SnapshotScenario, bug: SnapshotScenario.Bug? = nil) {
        self.init(policy: .freeze, company: .live)
        self.scenario = scenario
        self.bug = bug
    }

    public init(
        policy: IsolationPolicy, company: Company = .alone, isLarge: Bool = false, mutant: SimulatedSite.Mutant? = nil
    ) {
        self.company = company
        self.policy = policy
        self.isLarge = isLarge
        self.mutant = mutant
    }

    /// - Parameter count: how many faults a move has at most.
    public func run(faults count: Int) async -> Result {
        var result = Result()
        let moments = simulate([:], &result)
        guard count > 0 else { return result }
        return await withTaskGroup(of: Result.self) { group in
            for (number, moment) in moments.enumerated() {
                for fault in moment.faults {
                    group.addTask {
                        var result = Result()
                        search([number: fault], from: number + 1, count, &result)
                        return result
                    }
                }
            }
            for await part in group {
                result.moves += part.moves
                result.completed += part.completed
                result.snapshots += part.snapshots
                result.findings += part.findings
            }
            return result
        }
    }

    /// Tries these faults, and then each further one that can happen after them.
    private func search(_ faults: [Int: PlannedFaults.Kind], from first: Int, _ count: Int, _ result: inout Result) {
        // Until the new fault, the move is the same as this one.
        let moments = simulate(faults, &result)
        guard faults.count < count, first < moments.count else { return }
        for number in first..<moments.count {
            for fault in moments[number].faults {
                search(faults.merging([number: fault]) { $1 }, from: number + 1, count, &result)
            }
        }
    }

    /// - Returns: the moments at which there can be a fault; none if a rule is broken already.
    private func simulate(_ faults: [Int: PlannedFaults.Kind], _ result: inout Result) -> [PlannedFaults.Moment] {
        let planned = PlannedFaults(faults)
        planned.losesJournals = losesJournals
        let simulation = HandoffSimulation(
            seed: 1, faults: .init(), devices: scenario == .move ? 3 : 2,
            apps: [("a", policy, 0)] + (company == .alone ? [] : [("b", .run, 0)]), company: company, isLarge: isLarge,
            mutant: mutant)
        let violations = scenario.map { simulation.run($0, planned, bug) } ?? simulation.runOneMove(planned)
        result.snapshots += simulation.completedSnapshots
        result.moves += 1
        result.completed += simulation.completedMoves
        guard !violations.isEmpty else { return planned.moments }
        result.findings.append(Finding(faults: faults, violations: violations))
        return []
    }
}
