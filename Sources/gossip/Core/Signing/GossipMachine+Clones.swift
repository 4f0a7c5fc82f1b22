public import Contracts
import Identity
import Machine

// Two devices with one key. The one with the older state is held: it signs nothing and has no peers.
extension GossipMachine {
    /// Milliseconds between two questions to an address that has to do with a conflict.
    static let conflictInterval: Int64 = 5_000
    /// Milliseconds for which a start waits for the answer of an address at which this key was used before.
    private static let searchTime: Int64 = 4_000
    /// Milliseconds after which no message that this device sent before it was held is still on its way.
    private static let quietTime: Int64 = 15_000

    public var isHeld: Bool { keyGuard.isHeld }

    /// The answer to all that a held device doesn't do.
    public static let held = Problem(
        409, "key-in-use", "another device has this device's key, and a newer state: `poise doctor` says what to do")

    var ownConflict: KeyConflict? {
        keyGuard.conflict.map { KeyConflict(kind: $0.kind, name: configuration.name, address: gossipAddress) }
    }

    /// This device's own, then those of devices that answer.
    var conflicts: [KeyConflict] {
        var found = ownConflict.map { [$0] } ?? []
        for (_, address) in addresses.filter({ $0.value.owner.isHeld }).sorted(by: { $0.key < $1.key }) {
            if case .held(let conflict) = address.owner, !found.contains(conflict) { found.append(conflict) }
        }
        return Array(found.prefix(KeyConflict.limit))
    }

    private var votedHeight: UInt64 { max(ledger.votedHeight ?? 0, keyGuard.claimedHeight) }

    private func keyUse(now: Int64) -> KeyUse {
        KeyUse(
            run: run, uptimeMilliseconds: now - keyGuard.startedAt, votedHeight: votedHeight,
            hasJoined: keyGuard.hasJoined)
    }

    /// The answer to another device's `GET /node`.
    public func info(for caller: NodeID, now: Int64) -> NodeInfo {
        var info = info
        info.history = nil
        info.use = keyUse(now: now)
        guard caller != key.nodeID else { return info }
        info.caller = CallerRecord(
            votes: keyGuard.votes(of: caller).map { Base64Bytes($0.encoded) },
            addresses: keyGuard.addresses(of: caller) + (peers[caller].map { [$0.address] } ?? []),
            reportAgeMilliseconds: [senders.pooled(caller)?.receivedAt, neighbourhood?.heardAt(caller)]
                .compactMap(\.self).max().map { now - $0 })
        return info
    }

    /// A device that has proven this node's key has answered.
    /// - Returns: whether it is another device.
    mutating func meet(_ other: NodeInfo, now: Int64) -> Bool {
        guard let use = other.use, use.run != run else { return false }
        if other.conflict?.isHeld != true, keyUse(now: now).yields(to: use) {
            keyGuard.otherSeenAt = now
            hold(.clone, now: now)
        }
        return true
    }

    /// Compares what a peer knows of this key with the ledger.
    /// - Returns: whether this device may send the peer messages now.
    mutating func check(_ record: CallerRecord, now: Int64) -> Bool {
        for bytes in record.votes.prefix(2) {
            guard let signed = try? SignedVote(encoded: bytes.bytes), signed.voter == key.nodeID,
                key.nodeID.verifies(signed.signature, of: signed.vote.encoded)
            else { continue }
            keyGuard.remember(signed)
        }
        // A ledger has no precommit after a recovery.
        let known = keyGuard.height(of: key.nodeID)
        if !isHeld, ledger.votedHeight != nil, known > votedHeight, known - votedHeight > KeyGuard.margin {
            hold(.older, now: now)
        }
        if isHeld, let since = keyGuard.conflict?.since, let age = record.reportAgeMilliseconds,
            now - max(since, keyGuard.startedAt) >= Self.quietTime, (0..<Self.conflictInterval).contains(age)
        {
            keyGuard.otherSeenAt = now
            hold(.clone, now: now)
        }
        let elsewhere = record.addresses.prefix(KeyGuard.addressLimit)
        for address in elsewhere { addAddress(address, now: now) }
        let isOpen = elsewhere.contains { addresses[$0].map { $0.owner == .unknown && $0.failures == 0 } ?? false }
        guard isOpen, !keyGuard.hasJoined else { return !isHeld }
        let since = keyGuard.searchedSince ?? now
        keyGuard.searchedSince = since
        return !isHeld && now - since >= Self.searchTime
    }

    private mutating func hold(_ kind: KeyConflict.Kind, now: Int64) {
        guard keyGuard.conflict?.kind != kind else { return }
        keyGuard.conflict = (kind, now)
        keyGuard.hasJoined = false
        persist(.persistKeyGuard(keyGuard.store(at: now), isDurable: true), now: now)
        for id in connectedPeers { disconnect(id, "this device is held", now: now) }
        if let conflict = ownConflict { effects.append(.log(.error, "\(conflict.text): \(conflict.remedy)")) }
    }

    /// Called about once a second.
    mutating func guardKey(now: Int64) {
        if keyGuard.mustStore(at: now), writes.isEmpty {
            persist(.persistKeyGuard(keyGuard.store(at: now), isDurable: false), now: now)
        }
        guard let (kind, since) = keyGuard.conflict else { return }
        if kind == .restored, now - since >= KeyGuard.warningTime { keyGuard.conflict = nil }
        guard kind == .older, now - since >= KeyGuard.waitTime else { return }
        takeOverKey(as: .restored, now: now)
        if let conflict = ownConflict { effects.append(.log(.warning, conflict.text)) }
    }

    /// The operator says that this is the only device with its key.
    mutating func claimKey(_ request: RequestID, now: Int64) {
        if let seen = keyGuard.otherSeenAt, now - seen < Self.quietTime {
            let advice = "switch it off, wait half a minute, and run this again"
            return answer(request, Problem(409, "key-in-use", "the other device with this key still works: \(advice)"))
        }
        if isHeld { takeOverKey(as: nil, now: now) } else { keyGuard.conflict = nil }
        endRecall(abstains: false, now: now)
        effects.append(.answer(request, .done))
    }

    /// Goes on after all that the other disk has signed.
    private mutating func takeOverKey(as kind: KeyConflict.Kind?, now: Int64) {
        for signed in keyGuard.votes(of: key.nodeID) { ledger.adopt(signed.vote) }
        keyGuard.claimedHeight = max(votedHeight, keyGuard.height(of: key.nodeID))
        sequences.skip(pastHeight: keyGuard.claimedHeight)
        keyGuard.conflict = kind.map { ($0, now) }
        reserveSequences(now: now)
        persist(.persistLedger(ledger.encoded, isDurable: true), now: now)
        persist(.persistKeyGuard(keyGuard.store(at: now), isDurable: true), now: now)
        for text in addresses.keys { addresses[text]?.nextTry = now }
    }

    /// The health check `identity`.
    var identityCheck: HealthCheck {
        let all = conflicts
        guard let first = all.first else { return HealthCheck(.pass) }
        let more = all.count > 1 && !isHeld ? " (and \(all.count - 1) more such devices)" : ""
        return HealthCheck(isHeld ? .fail : .warn, "\(first.text)\(more). What helps: \(first.remedy)")
    }
}
