import Contracts
import Machine

/// How the chain begins, grows and ends. Each change goes to all parts.
extension PlannerMachine {
    /// Begins the chain of a site that is founded, or that this node is invited to.
    mutating func begin(_ record: FoundingRecord) {
        guard chain == nil else { return }
        founding.end(with: record)
        let genesis = record.genesis
        let names = genesis.members.map(\.name).joined(separator: ", ")
        perform([
            .effect(.persistFormat(genesis.encodedFormat)),
            .effect(.persistGenesis(record.encoded)),
            .log(.notice, "cluster \(genesis.site) is founded by \(names): genesis \(genesis.hash.short)"),
        ])
        do throws(Refusal) { chain = try Chain(record) } catch { return stop(Self.unfitRecovery(error)) }
        beginChain()
    }

    /// Goes on from the chain's last block, after a start or the founding.
    mutating func beginChain() {
        guard let chain else { return }
        placements.begin(at: now)
        statuses.doubt(at: now)
        perform(recoveries.informGossip(chain))
        perform(agreement.open(after: chain.state, requests.pool, at: now))
        reportHead()
    }

    /// Appends a decided block.
    mutating func commit(_ decided: DecidedBlock) {
        guard let before = chain?.state else { return }
        let committed = decided.committed
        perform(raiseFormat(from: before, to: decided.state) + [.effect(.commit(committed))])
        chain?.append(decided, bytes: committed.block.count + committed.certificate.count)
        if let snapshot = chain?.nextSnapshot(interval: configuration.snapshotInterval) {
            let isSendable = snapshot.bytes.count <= CertifiedSnapshot.sizeLimit
            perform([isSendable ? .effect(.persistSnapshot(snapshot)) : .count(.snapshotTooLarge)])
        }
        perform(requests.committed(decided.block.body))
        advance(from: before)
    }

    /// Before anything of a later format is stored.
    private func raiseFormat(from before: SiteState, to after: SiteState) -> [PlannerAction] {
        guard after.format > before.format else { return [] }
        return [
            .effect(.persistFormat(after.format)),
            .log(.notice, "all devices read format \(after.format), which the cluster has now"),
        ]
    }

    /// Goes on from another node's snapshot, if that is proven.
    mutating func adopt(_ bytes: [UInt8], from sender: NodeID) {
        guard let known = chain else { return }
        do throws(ChainError) {
            let snapshot = try CertifiedSnapshot.decode(bytes)
            let proven = try snapshot.verify(genesis: known.state.genesis)
            perform(recoveries.learn(snapshot.founding, known, at: now))
            let name = chain?.founding.genesis(of: snapshot.height).hash
            guard proven.state.genesis == name else {
                let refusal = Refusal(.anotherGenesis, "\(proven.state.genesis.short), not \(name?.short ?? "")")
                throw ChainError(height: snapshot.height, refusal: refusal, refusal.detail)
            }
            guard stopped == nil, let before = chain?.state, proven.state.height > before.height else { return }
            perform(raiseFormat(from: before, to: proven.state))
            perform([
                .log(
                    .notice,
                    "continues after block \(snapshot.height), whose state is certified, and not after \(before.height)"
                ),
                .effect(.adoptSnapshot(StoredSnapshot(height: snapshot.height, bytes: bytes))),
            ])
            chain?.replace(by: proven, bytes: bytes.count)
            advance(from: before)
        } catch {
            perform([
                .count(error.refusal?.reason.rawValue ?? "undecodable-snapshot"),
                .log(.warning, "a snapshot is refused: \(error)"),
            ])
            if let state = chain?.state { perform(sync.replace(sender, state, at: now)) }
        }
    }

    /// Takes over recoveries by the operator, the next of which may follow the last block.
    mutating func recover(_ record: FoundingRecord) {
        guard let before = chain?.state, let known = chain?.founding.recoveries.count else { return }
        chain?.add(recoveriesOf: record)
        if record.recoveries[known].predecessor.height == before.height { advance(from: before) }
    }

    /// Opens the next height after the chain's state has changed.
    private mutating func advance(from before: SiteState) {
        do throws(Refusal) { try chain?.applyRecoveries() } catch { return stop(Self.unfitRecovery(error)) }
        guard let chain else { return }
        let state = chain.state
        if let refusal = Joining(configuration)?.refusal(of: chain, after: before) { return stop(refusal) }
        if before.nodes[configuration.here] != nil, state.nodes[configuration.here] == nil { leave(state) }
        let isRenamed = before.genesis != state.genesis
        perform(agreement.close(state, at: now))
        sync.committed(at: now)
        perform(requests.prune(state, isRenamed: isRenamed))
        placements.committed(state)
        if isRenamed {
            placements.forgetHead()
            statuses.doubt(at: now)
            perform(recoveries.applied(chain))
        }
        reportHead()
        perform(agreement.open(after: state, requests.pool, at: now))
        for message in agreement.early.removeAll() { receive(message) }
    }

    /// This node's key is no member's any more.
    private mutating func leave(_ state: SiteState) {
        // A name can't be used again in the same block, so it is this node with another key.
        if let member = state.members.first(where: { $0.name == configuration.name }) {
            placements.changeKey(to: member.id)
            perform([.log(.notice, "\(configuration.name) has the key \(member.id.short) since block \(state.height)")])
        } else {
            perform([.log(.warning, "\(configuration.name) is no member any more since block \(state.height)")])
        }
    }

    /// Reports the last block to consensus and migrator.
    private mutating func reportHead() {
        guard let state = chain?.state, !isRebuilding else { return }
        perform([.effect(.head(SiteHead(state)))])
        reportPlacement()
        perform([placements.reportCommit(state)])
    }

    mutating func reportPlacement() {
        if let state = chain?.state, !isRebuilding { perform(placements.report(state, sync.peers, at: now)) }
    }

    // MARK: Stops

    /// How a device whose chain has ended becomes a member again. Its key can't be used again: gossip signs no votes of another chain.
    public static let rejoinInstructions =
        "dismiss it where `poise nodes` lists it, give it a new key (sudo docker compose -f /etc/poise/device.yaml "
        + "down --volumes, which keeps the volumes of apps), and join it with the command of `poise invite`"

    /// For a chain that this device finds invalid. All devices may have the same, and then its files are all that is left.
    public static let invalidChainInstructions =
        "Keep this device's files, and compare `poise version` on all devices. Only if the others go on making "
        + "blocks: \(rejoinInstructions). Otherwise report it with `poise doctor --report`"

    private static func unfitRecovery(_ refusal: Refusal) -> String {
        "the operator's recovery doesn't fit the block that it follows: \(refusal). \(invalidChainInstructions)"
    }

    /// Ends all work: this node can't vouch for its chain. A restart tries again.
    mutating func stop(_ reason: String) {
        stopped = reason
        perform([.count("stopped"), .log(.error, reason)])
    }

    /// Ends all work for good: the operator's recovery leaves this node's chain out. Its apps may soon run elsewhere.
    mutating func abandonChain(_ reason: String) {
        guard let state = chain?.state else { return }
        let text =
            "\(reason). What runs here is stopped and kept for a day. To bring the device back: \(Self.rejoinInstructions)"
        perform([.effect(.persistStop(text)), placements.unassignAllApps(state)] + agreement.cancelTimers())
        stop(text)
    }
}
