public import Contracts

/// Decides when this device tells the operator what is wrong.
///
/// All devices see the same problems. The first of those that are present tells them, and the chain records it. If no record follows within
/// ``turn``, the next one does it: also if the first one has failed, or can't reach the receiver.
public struct AlertDuty: Sendable {
    /// Milliseconds until the next device takes over.
    static let turn: Int64 = 30_000
    /// Milliseconds without a problem after which it is over. One that comes and goes causes no storm of messages.
    static let recoveryTime: Int64 = 120_000

    /// One message about all that is new.
    public struct Message: Hashable, Sendable {
        public var begun: [SiteProblem] = []
        /// What is over: names of notices.
        public var over: [String] = []

        public init(begun: [SiteProblem] = [], over: [String] = []) { (self.begun, self.over) = (begun, over) }

        /// What the chain should record.
        public var notices: Notices {
            Notices(
                all: begun.map { Notice(id: $0.id, isOver: false) } + over.map { Notice(id: $0, isOver: true) })
        }
    }

    private let here: NodeID
    /// When this device saw each problem first, and when it noticed that one is over: monotonic milliseconds.
    private var begun: [String: Int64] = [:]
    private var over: [String: Int64] = [:]
    /// Whether a receiver has taken this device's message that the site has stopped, and none about its end. The chain can't record that.
    public var hasToldStop = false

    public init(here: NodeID) { self.here = here }

    /// What this device should tell now; nil if there is nothing, or if it is another device's turn.
    public mutating func message(_ state: SiteState, at now: Int64) -> Message? {
        let problems = state.problems.filter { (!$0.isWarning || $0.kind == .outage) && !isPlanned($0, state) }
        let known = Set(problems.map(\.id))
        begun = begun.filter { known.contains($0.key) }
        over = over.filter { !known.contains($0.key) && state.notices.contains($0.key) }
        for problem in problems where begun[problem.id] == nil { begun[problem.id] = now }
        for notice in state.notices where !known.contains(notice) && over[notice] == nil { over[notice] = now }
        let present = state.members.filter { state.nodes[$0.id].map { !$0.absent && !$0.isWitness } == true }.map(\.id)
        guard let place = present.firstIndex(of: here) else { return nil }
        let delay = Int64(place) * Self.turn
        let due = problems.filter { problem in
            let time = problem.kind?.alertDelay ?? 0
            return !state.notices.contains(problem.id) && now - begun[problem.id, default: now] >= time + delay
        }
        let ended = over.filter { now - $0.value >= Self.recoveryTime + delay }.keys.sorted()
        guard !due.isEmpty || !ended.isEmpty else { return nil }
        // What will be due soon comes along.
        let isNew: (SiteProblem) -> Bool = { !state.notices.contains($0.id) }
        return Message(begun: due.isEmpty ? [] : problems.filter(isNew), over: ended)
    }

    /// The operator makes a device silent on purpose: it was drained before, or it restarts.
    private func isPlanned(_ problem: SiteProblem, _ state: SiteState) -> Bool {
        let silent = state.members.filter { state.nodes[$0.id]?.absent != false }
        let planned = silent.filter { member in
            guard let record = state.nodes[member.id] else { return false }
            return record.isDrained || record.leaveDeadline != nil || state.isRestarting(member.id)
        }
        return problem.kind == .quorum
            ? silent.count == planned.count : planned.contains { problem.kind == .silent && problem.subject == $0.name }
    }

    /// The same for a site without a quorum, where the chain can record nothing. It is due until ``hasToldStop`` is changed.
    ///
    /// - Parameters:
    ///   - stop: nil while the site works.
    ///   - heard: the members that answer, this one among them.
    public func stopMessage(_ stop: SiteProblem?, heard: [NodeID]) -> Message? {
        guard let stop else { return hasToldStop ? Message(over: ["stopped/site"]) : nil }
        // The others can't know whether it was told, so only the first one tells it.
        return !hasToldStop && heard.min() == here ? Message(begun: [stop]) : nil
    }
}
