import Contracts

// Starts elections and leads.
extension RaftElection {
    mutating func electionTimerFired(now: Int64) {
        if case .leader = role { return }
        if let again = electionTimeout.extend(now: now, heartbeat: heartbeat) { return effects.append(again) }
        guard isMember else { return follow(nil, now: now) }
        askForPreVotes(now: now)
    }

    private mutating func askForPreVotes(now: Int64) {
        switch role {
        case .follower, .leader: break
        case .preCandidate, .candidate: if wasAnswered { failures += 1 }
        }
        wasAnswered = false
        asked = (now, [])
        if leader != nil { patience.hasGivenUp = true }
        leader = nil
        // Answers to the last question may be late, and still count.
        if case .preCandidate = role {} else { role = .preCandidate(grants: [own]) }
        armElectionTimer(now: now)
        guard let head, record.term < head.lastTerm else {
            effects.append(
                .log(
                    .warning, "all terms of these members are used; elections continue after the next change of members"
                ))
            return
        }
        send(.preVoteRequest(term: record.term + 1, height: head.height))
        if isQuorum([own]) { startElection(now: now) }
    }

    /// The own vote counts when gossip has delivered it with its signature.
    private mutating func startElection(now: Int64) {
        guard let head else { return }
        enter(record.term + 1, vote: own)
        effects.append(.count(.electionStarted))
        role = .candidate(votes: [:], height: head.height)
        armElectionTimer(now: now)
        send(.vote(term: record.term, candidate: own, height: head.height))
    }

    private mutating func lead(by certificate: [UInt8], now: Int64) {
        role = .leader(heard: [], beats: 0)
        winner = own
        leader = own
        self.certificate = certificate
        leaderHeard = now
        failures = 0
        effects.append(.cancelTimer(ElectionTimeout.timer))
        effects.append(.log(.notice, "leading in term \(record.term)"))
        beat(.proof(certificate))
    }

    private mutating func beat(_ message: RaftMessage) {
        send(message)
        effects.append(.setTimer(Self.heartbeatTimer, afterMilliseconds: heartbeat))
    }

    /// Steps down if no quorum has accepted the leader for one timeout. The timeout is counted in heartbeats, so a process that got no
    /// processor time does not step down.
    mutating func heartbeatTimerFired(now: Int64) {
        guard case .leader(let heard, let beats) = role else { return }
        if (beats + 1) * heartbeat < patientTimeout {
            role = .leader(heard: heard, beats: beats + 1)
        } else if isQuorum(heard.union([own])) {
            role = .leader(heard: [], beats: 0)
            patience.kept(for: patientTimeout / heartbeat)
        } else {
            effects.append(
                .log(.notice, "only \(heard.count) others accept the leader of term \(record.term); stepping down"))
            patience.hasGivenUp = true
            return follow(nil, now: now)
        }
        beat(.heartbeat(term: record.term))
    }

    // MARK: - Answers

    mutating func preVoteReply(from voter: NodeID, term: UInt64, granted: Bool, current: UInt64, now: Int64) {
        if current > record.term, !granted { return advance(towards: current, now: now) }
        guard case .preCandidate(var grants) = role, term == record.term + 1 else { return }
        wasAnswered = true
        guard granted else {
            asked.refusedBy.insert(voter)
            return
        }
        grants.insert(voter)
        role = .preCandidate(grants: grants)
        if isQuorum(grants) { startElection(now: now) }
    }

    /// Counts a vote for this node, also its own.
    mutating func count(_ signer: QuorumCertificate.Signer, term: UInt64, height: UInt64, now: Int64) {
        guard case .candidate(var votes, height) = role, term == record.term else { return }
        wasAnswered = wasAnswered || signer.member != own
        votes[signer.member] = signer
        role = .candidate(votes: votes, height: height)
        guard isQuorum(Set(votes.keys)) else { return }
        let statement = RaftMessage.vote(term: term, candidate: own, height: height).encoded
        lead(by: QuorumCertificate(statement: statement, signers: votes).encoded, now: now)
    }

    mutating func refusal(term: UInt64, now: Int64) {
        if term > record.term { return advance(towards: term, now: now) }
        if case .candidate = role, term == record.term { wasAnswered = true }
    }

    mutating func heartbeatReply(from follower: NodeID, term: UInt64, proven: Bool, now: Int64) {
        if term > record.term { return advance(towards: term, now: now) }
        if term == record.term, winner == own { patience.heardAgain() }
        guard case .leader(var heard, let beats) = role else { return }
        if !proven {
            guard let certificate, replyLimit.allows(follower, now: now, heartbeat: heartbeat) else { return }
            send(.proof(certificate), to: follower)
        } else if term == record.term {
            heard.insert(follower)
            role = .leader(heard: heard, beats: beats)
        }
    }

    private func isQuorum(_ nodes: Set<NodeID>) -> Bool {
        guard let head else { return false }
        return nodes.count(where: head.has) >= head.quorum
    }
}
