import ConsensusCore
import Contracts
import MigratorCore
import PlannerCore

/// Checks at each step that no rule is broken, and in the end that the site has recovered. It sees all devices and computes the
/// chain itself.
final class SiteChecker {
    unowned let site: SimulatedSite
    /// Broken rules, with their times.
    private(set) var violations: [String] = []
    /// Whether honest devices have committed two blocks of one height.
    private(set) var isForked = false
    /// Set once a block was committed after the last fault.
    var hasRecovered = false

    /// The chain as computed here.
    private(set) var chain: Chain?
    /// The block of each height that an honest device has committed, or has taken a snapshot after.
    private var committed: [UInt64: Digest] = [:]
    private var snapshotHeads: [UInt64: Digest] = [:]
    /// Blocks that only liars have committed so far.
    private var liarsBlocks: [Digest: CommittedBlock] = [:]
    /// The last height of each honest device.
    private var heights: [NodeID: UInt64] = [:]
    private var leaders: [UInt64: NodeID] = [:]
    /// For each device after which heights it has refused a block for its time.
    private var timeRefusals: [NodeID: Set<UInt64>] = [:]
    private lazy var signedVotes = SignedVotes(
        quorum: Quorum(members: min(site.setup.founders, site.setup.voters ?? .max), rule: site.setup.rule).votes,
        liars: site.setup.liars.count)
    var authorized = AuthorizedRequests()

    /// All apps that the chain has had.
    private(set) var submittedApps: Set<String> = []
    /// Incarnations that begin with a move, with those that they continue.
    var movedIncarnations: [AppIncarnation: UInt64] = [:]
    /// Incarnations that the chain has seen running.
    var confirmedIncarnations: Set<AppIncarnation> = []
    /// Incarnations whose program has started with empty memory.
    var startedIncarnations: Set<AppIncarnation> = []
    /// Incarnations whose program may start with empty memory again.
    var restartableIncarnations: Set<AppIncarnation> = []
    var programStarts = 0
    var written = WrittenData()
    /// By app, the number of the first program start that the chain has seen confirmed.
    var firstStarts: [String: Int] = [:]
    private(set) var completedMoves = 0
    /// Of apps' data.
    var completedSnapshots = 0
    /// Snapshots that honest devices have taken from others.
    private(set) var adoptions = 0

    init(site: SimulatedSite) { self.site = site }

    func report(_ violation: String) {
        violations.append("at \(site.time.now) ms: \(violation)")
        site.log(nil, "VIOLATION: \(violation)")
    }

    /// - Returns: the broken rules so far. The simulation can then go on.
    func takeViolations() -> [String] {
        defer { violations = [] }
        return violations
    }

    /// A service of an honest device must not log errors, except about liars.
    func recordError(_ text: String, of device: SimulatedDevice) {
        let isAboutLiar = site.devices.contains { $0.liar != nil && text.contains("fork: \($0.name) has") }
        if device.liar != nil || isAboutLiar { return site.log(device, text) }
        report("\(device.name): \(text)")
    }

    var terms: Int { leaders.count }

    // MARK: - Agreement

    /// A term has one leader, and whoever acknowledges it has proof.
    func check(_ leadership: Leadership, of device: SimulatedDevice, at head: SiteHead) {
        guard device.liar == nil, let leader = leadership.leader else { return }
        let term = leadership.term
        if let refusal = site.election.refusal(of: leadership, at: head, .real) {
            report("\(device.name) acknowledges \(site.name(leader)) in term \(term), but \(refusal)")
        }
        if site.election.guarantee.oneLeaderATerm, let other = leaders[term], other != leader {
            report("term \(term) has two leaders, \(site.name(other)) and \(site.name(leader))")
        }
        leaders[term] = leader
    }

    /// Honest devices sign no votes that contradict each other.
    func checkSigned(_ request: SigningRequest, by device: SimulatedDevice) {
        guard device.liar == nil else { return }
        for violation in signedVotes.add(request, by: device.number) { report("\(device.name) \(violation)") }
    }

    /// Without liars and faults honest devices accept the times of blocks, or a site that lacks a device would stand still.
    ///
    /// A device that has learned late of a block may refuse some. So may one that knows that others have waited for a proposal
    /// which its builder doesn't know of, until this has left the last ten blocks.
    func recordRefusal(_ reason: String, by device: SimulatedDevice) {
        let isBehind = reason == Refusal.Reason.timeBehindClock.rawValue
        guard hasRecovered, site.setup.liars.isEmpty, let state = device.planner.state,
            isBehind || reason == Refusal.Reason.timeAheadOfClock.rawValue
        else { return }
        timeRefusals[device.id, default: []].insert(state.height)
        guard let heights = timeRefusals[device.id], heights.count > (isBehind ? 10 : 3) else { return }
        let list = heights.sorted().map(String.init).joined(separator: ", ")
        report("\(device.name) refuses honest builders' blocks after \(list): \(reason)")
    }

    // MARK: - Blocks

    /// Honest devices commit one block at each height, and each follows from the one before.
    func checkCommitted(_ block: CommittedBlock, by device: SimulatedDevice) {
        guard device.liar == nil else {
            // If all others take a snapshot, only the liar has this block.
            if block.height > (chain?.state.height ?? 0) { liarsBlocks[block.id] = block }
            return
        }
        let last = heights[device.id, default: 0]
        if block.height != last + 1 { report("\(device.name) commits block \(block.height) after \(last)") }
        heights[device.id] = block.height
        if let other = committed[block.height] ?? snapshotHeads[block.height], other != block.id {
            isForked = true
            return report(
                "two blocks of one height: block \(block.height) is \(other.short), and \(block.id.short) on \(device.name)"
            )
        }
        guard committed.updateValue(block.id, forKey: block.height) == nil else { return }
        do throws(ChainError) {
            if chain == nil, let genesis = device.disk.genesis { chain = try Chain(genesis: genesis) }
            try appendLiarsBlocks(before: block)
            let parent = chain?.state
            try append(block)
            if let parent, let state = chain?.state { recordChanges(from: parent, to: state, device) }
        } catch {
            report("\(device.name) has committed an invalid block: \(error)")
        }
    }

    /// Blocks that honest devices have passed over by a snapshot, which proves them.
    private func appendLiarsBlocks(before block: CommittedBlock) throws(ChainError) {
        while let height = chain?.state.height, height + 1 < block.height,
            let missing = liarsBlocks.values.first(where: {
                $0.height == height + 1 && $0.id == snapshotHeads[$0.height]
            })
        {
            try append(missing)
        }
        liarsBlocks = liarsBlocks.filter { $0.value.height >= block.height }
    }

    private func append(_ committed: CommittedBlock) throws(ChainError) {
        guard let parent = chain?.state else { return }
        if let block = try? Block.decode(committed.block) {
            let liars = Set(site.setup.liars.map { site.devices[$0].id })
            for violation in authorized.violations(in: block, after: parent, isLiar: liars.contains) {
                report("block \(committed.height) contains \(violation)")
            }
        }
        try chain?.append(committed)
        guard let state = chain?.state else { return }
        signedVotes.setQuorum(state.quorum.votes, at: state.height + 1)
        for device in site.devices where state.nodes[device.id] != nil && device.newestFormat < state.format {
            report("after block \(state.height) the site has format \(state.format), which \(device.name) can't read")
        }
        let founders = Set(site.devices.prefix(site.setup.founders).map(\.id))
        let violations = authorized.violations(
            in: state, founders: founders, parameters: site.parameters)
        for violation in violations { report("after block \(state.height) \(violation)") }
    }

    /// The operator may have recovered the chain after its last block.
    func recordRecoveries(in genesis: [UInt8]) {
        guard var chain, let record = try? FoundingRecord(encoded: genesis),
            record.recoveries.count > chain.founding.recoveries.count,
            record.recoveries.starts(with: chain.founding.recoveries)
        else { return }
        chain.add(recoveriesOf: record)
        guard (try? chain.applyRecoveries()) != nil else { return }
        self.chain = chain
        signedVotes.setQuorum(chain.state.quorum.votes, at: chain.state.height + 1)
    }

    /// The last blocks may be lost, and are committed again.
    func recordPowerCut(of device: SimulatedDevice) {
        heights[device.id] = device.disk.height
    }

    /// A snapshot is of a committed block that the device did not have.
    func checkAdopted(_ snapshot: StoredSnapshot, by device: SimulatedDevice) {
        guard device.liar == nil else { return }
        let last = heights[device.id, default: 0]
        if snapshot.height <= last { report("\(device.name) goes back from block \(last) to \(snapshot.height)") }
        heights[device.id] = snapshot.height
        adoptions += 1
        do throws(ChainError) {
            let state = try CertifiedSnapshot.decode(snapshot.bytes).verify(genesis: chain?.genesis.hash ?? .zero).state
            // It has a certificate. So if no honest device has committed the block yet, a liar has.
            let head = committed[snapshot.height] ?? snapshotHeads[snapshot.height] ?? state.head
            snapshotHeads[snapshot.height] = head
            if head != state.head {
                return report(
                    "\(device.name) adopts the state after another block \(snapshot.height) than the committed")
            }
            site.log(device, "adopts the state after block \(snapshot.height), after block \(last)")
        } catch {
            report("\(device.name) adopts an invalid snapshot: \(error)")
        }
    }

    private func recordChanges(from parent: SiteState, to state: SiteState, _ device: SimulatedDevice) {
        var changes: [String] = []
        for app in state.apps.ascending {
            let name = app.specification.name
            let old = parent.apps[name]
            submittedApps.insert(name)
            if let move = app.move {
                movedIncarnations[AppIncarnation(app: name, incarnation: move.incarnation)] = app.incarnation
            }
            if app.phase == .running {
                confirmedIncarnations.insert(AppIncarnation(app: name, incarnation: app.incarnation))
            }
            if app.phase == .placed,
                let stopped = state.placement(for: .zero).apps.first(where: { $0.specification.name == name })?.replaces
            {
                // It is stopped for an update, and started again if that fails.
                restartableIncarnations.insert(AppIncarnation(app: name, incarnation: stopped))
            }
            if let move = old?.move, app.move == nil, app.incarnation == move.incarnation { completedMoves += 1 }
            if old?.phase != app.phase || old?.incarnation != app.incarnation || old?.node != app.node {
                changes.append("\(name) is \(site.description(app))")
            }
        }
        recordData(from: parent, to: state)
        site.care?.check(from: parent, to: state)
        changes += parent.apps.names.filter { state.apps[$0] == nil }.map { "\($0) is removed" }
        changes += state.members.filter { parent.nodes[$0.id] == nil }.map { "\($0.name) has joined" }
        changes += parent.members.filter { state.nodes[$0.id] == nil }.map { "\($0.name) has left" }
        for member in state.members where parent.nodes[member.id]?.absent != state.nodes[member.id]?.absent {
            changes.append("\(member.name) is \(state.nodes[member.id]?.absent == true ? "absent" : "present")")
        }
        if state.committee != parent.committee { changes.append("voters are \(state.voters.map(\.name).sorted())") }
        let list = changes.isEmpty ? "" : ": \(changes.joined(separator: ", "))"
        site.log(device, "commits block \(state.height) \(state.head.short)\(list)")
    }
}
