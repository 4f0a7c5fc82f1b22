import Contracts

extension AppRecord {
    /// Keeps the app on its node, and ends its move if it has one.
    mutating func keepOnNode(_ why: AppReason, at time: Int64) {
        if move?.cause == .returning { former = nil }
        phase = .running
        move = nil
        movedAt = time
        since = time
        seenAt = time
        self.why = why
    }

    /// Remembers where the app runs, as its node has fallen silent. An older placement stays: that copy has more of the app's state.
    mutating func rememberPlacement(until: Int64) {
        guard phase == .running, former == nil, let node else { return }
        former = FormerPlacement(node: node, incarnation: incarnation, features: features, until: until)
    }

    /// Ends the placement of the new copy: the app goes on at its former node, with its memory.
    mutating func returnToFormerNode(_ state: SiteState, at time: Int64) {
        guard let former else { return keepOnNode(self.why, at: time) }
        var why = AppReason(.returned, state.name(of: former.node))
        if state.supports(.lostWrites), move?.cause == .returning, let successor = node {
            why = AppReason(.returnedWithoutWrites, state.name(of: former.node), state.name(of: successor))
        }
        // The new placement may have used up the copy that it went on from.
        copies.removeAll { $0.node == node }
        node = former.node
        if isBoundToVolumes { volumeNode = node }
        incarnation = former.incarnation
        features = former.features
        self.former = nil
        interruption = nil
        // It was the new copy that began without the memory.
        if let loss = memoryLoss, loss.incarnation > incarnation { memoryLoss = nil }
        keepOnNode(why, at: time)
    }

    /// Takes the app off its node. The caller adds it to the queue.
    package mutating func requeue(_ why: AppReason, at time: Int64) {
        phase = .pending
        node = nil
        move = nil
        earlier = nil
        (condition, startOrder) = (nil, nil)
        since = time
        self.why = why
    }

    /// Lets the app wait, outside the queue, for the absent node with its volumes.
    mutating func waitForVolumes(on name: String, at time: Int64) {
        phase = .pending
        earlier = nil
        condition = nil
        since = time
        why = AppReason(.awaitsVolumes, name)
    }

    /// Ends the wait: the node is back and runs the app.
    mutating func resume(at time: Int64) {
        phase = .running
        since = time
        seenAt = time
        why = .none
        interruption = nil
    }

    /// Completes the move: the target has the app.
    package mutating func arrive(at time: Int64) {
        guard let move else { return }
        movedAt = time
        node = move.to
        incarnation = move.incarnation
        self.move = nil
    }

    /// The node has started it.
    package mutating func run(at time: Int64) {
        phase = .running
        failedNodes = []
        failedMoves = 0
        failedStarts = 0
        interruption = nil
        copyDelay = nil
        startOrder = nil
        if liveMoveRefusal == nil { lastingRefusal = nil }
        earlier = nil
        why = .none
        since = time
        seenAt = time
        if isBoundToVolumes { volumeNode = node }
        if synchronousStandby?.node == node {
            synchronousStandby = nil
            copyOverdueAt = time
        }
        if copies.contains(where: { $0.node == node }) {
            // The app has gone on from it, or has come here with newer state.
            copies.removeAll { $0.node == node }
            if let until = former?.until { former?.until = min(until, time + SiteState.shortSilence) }
        }
    }

    mutating func end(_ phase: AppPhase, _ why: AppReason, at time: Int64) {
        self.phase = phase
        synchronousStandby = nil
        (condition, startOrder) = (nil, nil)
        move = nil
        earlier = nil
        since = time
        self.why = why
    }
}

extension SiteState {
    /// A node's name; of one that is no member, the beginning of its key.
    public func name(of node: NodeID) -> String { member(node)?.name ?? node.short }

    func member(_ node: NodeID) -> Member? {
        var (low, high) = (0, members.count)
        while low < high {
            let middle = (low + high) / 2
            if members[middle].id < node { low = middle + 1 } else { high = middle }
        }
        return low < members.count && members[low].id == node ? members[low] : nil
    }

    /// Whether a transaction would have an effect now.
    /// - Throws: ``Refusal`` with why it would not.
    func check(_ transaction: Transaction, sender: NodeID, sequence: UInt64, at time: Int64) throws(Refusal) {
        if case .join(let join) = transaction { return try check(join, at: time) }
        guard let record = nodes[sender] else { throw Refusal(.senderNotMember, sender.short) }
        guard !record.transactions.contains(sequence) else {
            throw Refusal(.replayedMessage, "transaction \(sequence) of \(sender.short)")
        }
        switch transaction {
        case .join: break
        case .receipt(let receipt) where receipt.outcome == .moveUndone: _ = try undoneMove(of: receipt, from: sender)
        case .receipt(let receipt): _ = try outcome(of: receipt, from: sender, at: time)
        case .order(let signed):
            try check(signed.order)
            // Another transaction of this block may have taken the right to sign it away.
            if supports(.revocationsInBlock), signed.order.delegable != nil, !mayOrder(signed) {
                throw Refusal(.badOrderSignature, "its key may not act for the operator any more")
            }
        case .evidence(let evidence): try check(evidence)
        case .leave(let since):
            // An old one, repeated after the node has left and come back, has no effect.
            guard since == record.since else {
                throw Refusal(.replayedMessage, "\(name(of: sender)) is a member since block \(record.since)")
            }
            guard record.leaveDeadline == nil else { throw Refusal(.alreadyLeaving, name(of: sender)) }
            try check(removal: sender)
        case .rotation(let rotation): try check(rotation, sender: sender)
        case .viewer(let viewer): try check(viewer, at: time)
        case .notices(let notices): try check(notices)
        case .chore(let result): try check(result, from: sender)
        case .call(let call): try check(call)
        }
    }

    /// Whether a new block must leave a valid transaction out for now: a node that is back would go on with an app that a removed node may
    /// still run. ``StateTransition/finish()`` ends that time.
    ///
    /// No part of validity, because earlier versions have committed such blocks.
    func mustWait(_ transaction: Transaction) -> Bool {
        guard case .receipt(let receipt) = transaction, receipt.outcome == .kept else { return false }
        return apps[receipt.app]?.node.map { nodes[$0] == nil } ?? false
    }

    mutating func apply(_ transaction: Transaction, sender: NodeID, sequence: UInt64, at time: Int64) throws(Refusal) {
        try check(transaction, sender: sender, sequence: sequence, at: time)
        switch transaction {
        case .receipt(let receipt): try apply(receipt, from: sender, at: time)
        case .order(let signed):
            perform(signed.order)
            noteChange(by: signed.order.action)
        case .join(let join): admit(join, at: time)
        case .leave:
            beginLeave(of: sender, at: time)
            endRest(ofAppsOn: sender)
        case .rotation(let rotation): replaceKey(of: sender, by: rotation.member, at: time)
        case .viewer(let viewer): admit(viewer, at: time)
        case .notices(let notices): add(notices)
        case .chore(let result): apply(result, from: sender)
        case .call(let call): nodes[call.node]?.call = call.cause
        case .evidence(let evidence):
            removeMember(evidence.voter, .deviceVotedTwice, at: time)
        }
        if nodes[sender]?.absent == true {
            resumeApps(of: sender)
            if nodes[sender]?.report != nil { addGlobalApps(on: sender) }
        }
        nodes[sender]?.transactions.insert(sequence)
        nodes[sender]?.markHeard(at: time)
    }

    mutating func apply(_ receipt: Receipt, from sender: NodeID, at time: Int64) throws(Refusal) {
        if receipt.outcome == .moveUndone { return try recordLoss(byUndoneMove: receipt, on: sender) }
        let app = try outcome(of: receipt, from: sender, at: time)
        guard let before = apps[receipt.app] else { return removedApps[receipt.app] = app }
        let hasArrived = receipt.outcome == .running && before.move?.to == sender
        if hasArrived, let transfer = receipt.transfer { nodes[sender]?.add(transfer) }
        if before.isStopping || before.rest != nil || receipt.outcome == .condition && !before.phase.isPlaced {
            apps[receipt.app] = app
            return noteLateImageVolumes(of: before, by: receipt, from: sender)
        }
        if before.phase == .placed, app.phase == .running || app.phase == .completed || receipt.hasRun == true {
            recordLoss(byStartOf: before)
            endFirstStart(of: app.name)
        }
        if (before.move?.cause == .returning) != (app.move?.cause == .returning) { recordLoss(byReturnOf: before) }
        if before.phase == .pending { queue.removeAll { $0 == receipt.app } }
        if app.phase == .pending { queue.append(receipt.app) }
        apps[receipt.app] = app
        if app.phase == .running, let takeover = takeover(by: before) { apps[receipt.app]?.takeover = takeover }
        switch receipt.outcome {
        case .running: noteImageVolumes(of: app.name, by: receipt, isStart: before.phase == .placed)
        case .failed where before.phase == .placed: settleRecords(ofFailedStart: before, hasRun: receipt.hasRun == true)
        default: break
        }
        noteLateImageVolumes(of: before, by: receipt, from: sender)
        recordData(of: app.name)
        alignGroup(with: before)
        forgetArrivedMoves()
        noteHarm(to: before, by: receipt)
        noteKill(of: before, by: receipt)
        let hasStarted = before.phase == .placed && app.phase == .running
        let isRemade =
            receipt.outcome == .condition && [.removed, .replaced].contains(app.condition?.kind)
            && app.condition?.isBeingUndone == false
        if hasStarted && before.startOrder == nil || isRemade { restartApps(inNetworkOf: receipt.app, at: time) }
        if hasStarted { noteStart(of: app, after: before) }
        if before.phase == .placed, receipt.outcome == .failed, receipt.hasRun == true {
            keepsNewVersion(of: before, after: receipt) ? noteStart(of: app, after: before) : noteFailedUpdate(before)
        }
        if before.phase == .placed, receipt.outcome == .failed { cancelRollingUpdate(after: before, "has failed") }
        if hasStarted, before.earlier != nil { restartDependents(of: receipt.app, startedBefore: before.since) }
        // A node that leaves stays a member until its large apps are copied, and for some time after that, so that the others can move, too.
        if receipt.outcome == .copying, nodes[sender]?.leaveDeadline != nil { beginLeave(of: sender, at: time) }
    }

    /// The app after a receipt. That counts only from the node that the chain has assigned the incarnation to.
    private func outcome(of receipt: Receipt, from sender: NodeID, at time: Int64) throws(Refusal) -> AppRecord {
        if var removed = removedApps[receipt.app],
            updateStandbys(of: &removed, by: receipt, from: sender, isHolder: false, at: time)
        {
            return removed
        }
        guard var app = apps[receipt.app] else { throw Refusal(.receiptWithoutEffect, "no app \(receipt.app)") }
        let isHolder = app.phase.isPlaced && app.node == sender && app.incarnation == receipt.incarnation
        let ofMove = app.move.map { $0.incarnation == receipt.incarnation } ?? false
        let isTarget = ofMove && app.move?.to == sender && app.move?.cause != .returning
        let features = nodes[sender]?.report?.load.facts.features ?? ProcessorFeatures()
        switch receipt.outcome {
        case .running where isTarget || (isHolder && app.phase == .placed):
            confirm(&app, by: receipt, hasMoved: isTarget, features, at: time)
        case .running where isHolder && bringsOnlyImageVolumes(receipt, of: app): break
        case .running where isHolder && (app.features != features || app.isNewLoss(receipt, at: lossTime)):
            // It was restarted, and may have chosen other code.
            app.features = features
            // One that uses the network of another app may have arrived with that, and can't always come live.
            let hasFollowed = app.networkOwner != nil && app.since == app.movedAt && time - app.movedAt < 30_000
            app.noteMemoryLoss(receipt.memoryLoss, isPlanned: hasFollowed, at: lossTime)
        case .running where isHolder && receipt.hasImageVolumes == true && !app.hasImageVolumes: break
        case .refused where isTarget || (ofMove && app.node == sender), .failed where isTarget:
            app.endMove(refusedBy: receipt, at: time, format: format)
            app.noteMemoryLoss(receipt.memoryLoss, at: lossTime)
        case .refused where isLateRefusal(receipt, of: app, from: sender, at: time):
            if app.isNewRefusal(receipt) {
                app.lastingRefusal = LastingRefusal(version: app.specificationHash, reason: receipt.reason)
            }
            app.noteMemoryLoss(receipt.memoryLoss, at: lossTime)
        case .copying where ofMove && app.node == sender && mayTakeLonger(app, at: time):
            app.move?.deadline = time + parameters.moveDeadline
            app.move?.height = height
        case .failed where isHolder && app.phase == .placed:
            if let earlier = app.earlier, !keepsNewVersion(of: app, after: receipt) {
                app.returnToEarlierVersion(earlier, .quote(receipt.reason), at: time)
                break
            }
            if receipt.condition != nil, !app.startsFromCopy {
                // It has run, so the node is not the cause.
                end(&app, by: receipt, at: time)
            } else if supports(.startFailures) {
                fail(&app, at: sender, by: receipt, time)
            } else {
                fail(&app, at: sender, .quote(receipt.reason), time)
            }
        case .failed where isHolder:
            end(&app, by: receipt, at: time)
        case .completed where isHolder || isTarget:
            if isTarget { app.arrive(at: time) }
            end(&app, by: receipt, at: time)
        case .completed where app.isStopping && app.keptOn == sender && app.incarnation == receipt.incarnation:
            app.isStopping = false
        case .condition where isHolder && app.condition != receipt.condition:
            app.condition = receipt.condition
        case .condition where bringsImageVolumes(receipt, of: app, from: sender): break
        case .kept where app.startsAtBoot && app.keptOn == sender && app.incarnation == receipt.incarnation:
            (app.isStopped, app.since) = (false, time)
        case .kept where mayReturn(app, to: sender, receipt.incarnation) && !isKeptByAbsentNode(app):
            if app.phase == .pending {
                app.returnToFormerNode(self, at: time)
            } else {
                app.phase = .moving
                app.since = time
                app.move = MoveOrder(
                    to: sender, cause: .returning, incarnation: receipt.incarnation, height: height,
                    deadline: time + Self.releaseTime)
            }
        case .released where isHolder && app.move?.cause == .returning:
            app.returnToFormerNode(self, at: time)
        default:
            if isHolder, app.note(finding: receipt) { break }
            if updateStandbys(of: &app, by: receipt, from: sender, isHolder: isHolder, at: time) { break }
            throw Refusal(
                .receiptWithoutEffect,
                "\(receipt.outcome.rawValue) of \(receipt.app) in incarnation \(receipt.incarnation) from \(sender.short)"
            )
        }
        return app
    }

    /// - Returns: false if the receipt says nothing new about them.
    private func updateStandbys(
        of app: inout AppRecord, by receipt: Receipt, from sender: NodeID, isHolder: Bool, at time: Int64
    ) -> Bool {
        let isOfSession = receipt.session == app.rest?.session || !supports(.restingStandbys)
        let isOfPresentState = isOfSession && (app.phase.isPlaced || app.rest != nil)
        let isSource = isHolder || app.rest?.node == sender
        switch receipt.outcome {
        case .copied
        where app.copyTargets.contains(sender) && isOfPresentState && app.incarnation == receipt.incarnation:
            app.addCopy(on: sender, at: time, takenAt: receipt.takenAt)
        // An app that is to start from this copy must fail there, and not begin without its files.
        case .copyLost where supports(.standbyChoice) && app.node != sender && app.hasCopy(on: sender):
            app.copies.removeAll { $0.node == sender }
        case .copyDelayed where isSource && app.protection != nil && app.copyDelay != receipt.reason:
            app.copyDelay = receipt.reason
            if receipt.isLasting == true { noteLapse(ofStandbyOf: &app, isLasting: true) }
        default: return isHolder && synchronize(&app, by: receipt, at: time)
        }
        return true
    }

    /// The app runs after a start or a move.
    func confirm(
        _ app: inout AppRecord, by receipt: Receipt, hasMoved: Bool, _ features: ProcessorFeatures, at time: Int64
    ) {
        let reason = hasMoved ? reason(ofMove: app) : reason(ofStart: app, at: time)
        let loss = memoryLoss(by: receipt)
        let isPlanned = hasMoved && (plannedLoss(ofMove: app) != nil || app.networkOwner != nil)
        if !hasMoved || loss != nil { app.features = features }
        if hasMoved, loss == nil { app.lastingRefusal = nil }
        if !hasMoved, app.startOrder == nil { app.layerDatabase = nil }
        let isLive = supports(.moveCosts) && hasMoved && loss == nil
        app.liveMove = isLive ? LiveMove(time: time, pause: receipt.pause, isWatched: app.condition == nil) : nil
        if hasMoved, supports(.standbysInMoves) { app.swapWithStandby() }
        if hasMoved { handOverStandby(of: &app) }
        if hasMoved { app.arrive(at: time) }
        app.run(at: time)
        app.why = reason
        app.condition = receipt.condition
        app.noteMemoryLoss(loss, isPlanned: isPlanned, at: lossTime)
    }

    /// Whether the source of a move has news about it, after the target or the deadline has ended it.
    private func isLateRefusal(_ receipt: Receipt, of app: AppRecord, from sender: NodeID, at time: Int64) -> Bool {
        app.phase.isPlaced && app.node == sender && receipt.incarnation > app.incarnation
            && receipt.incarnation < nextIncarnation
            && (app.isNewRefusal(receipt) || app.isNewLoss(receipt, at: lossTime))
    }

    /// Whether a move gets more time. A receipt that arrives twice has no effect the second time.
    private func mayTakeLonger(_ app: AppRecord, at time: Int64) -> Bool {
        guard let move = app.move, move.cause != .returning, nodes[move.to]?.absent == false else { return false }
        if !supports(.standbysInMoves), move.cause == .balance, app.specification.protection != nil { return false }
        return time - app.since < Self.longestMove && move.deadline - time < parameters.moveDeadline / 4 * 3
    }

    /// Whether the app can go on at a node that was silent, with the copy of this incarnation.
    private func mayReturn(_ app: AppRecord, to node: NodeID, _ incarnation: UInt64) -> Bool {
        guard let former = app.former, former.node == node, former.incarnation == incarnation,
            [.pending, .placed, .running].contains(app.phase), nodes[node]?.losesApps == false
        else { return false }
        return HostPorts(self).refusal(of: app, on: node) == nil && mayTakeDataBack(app)
    }

    /// After a failed start the app goes to the end of the queue, and is tried for ever: an image, a device or a disk may come back. It has
    /// failed only if the cause is lasting, and every present node that may run it has failed.
    private func fail(_ app: inout AppRecord, at node: NodeID, by receipt: Receipt, _ time: Int64) {
        let isBound = localRecords(of: app).contains {
            receipt.hasRun == true || $0.isConfirmed || $0.generation != app.incarnation
        }
        if !app.failedNodes.contains(node) { app.failedNodes = (app.failedNodes + [node]).sorted() }
        app.failedStarts = min(app.failedStarts, .max - 1) + 1
        app.exclude(node, until: time + Self.exclusionTime * (app.failedStarts > 60 ? 5 : 1))
        // Its data may still be whole where the copy came from.
        let isFinal = receipt.isLasting == true && !app.startsFromCopy
        if has(.outdatedStandby, receipt) { app.synchronousStandby = nil }
        app.requeue(.quote(receipt.reason), at: time)
        app.volumeNode = isBound ? node : nil
        guard isFinal, hasFailedEverywhere(app) else { return }
        app.node = node
        app.end(.failed, .quote(receipt.reason), at: time)
    }

    func hasFailedEverywhere(_ app: AppRecord) -> Bool {
        let candidates = candidates(for: app)
        return !candidates.isEmpty && candidates.allSatisfy(app.failedNodes.contains)
    }

    /// Before format 3: once every present node that may run the app has failed, it has failed too. An app with volumes is always tried
    /// again on their node.
    private func fail(_ app: inout AppRecord, at node: NodeID, _ why: AppReason, _ time: Int64) {
        guard app.volumeNode != node else {
            app.exclude(node, until: time + Self.exclusionTime)
            return app.requeue(why, at: time)
        }
        if !app.failedNodes.contains(node) { app.failedNodes = (app.failedNodes + [node]).sorted() }
        app.exclude(node, until: time + Self.exclusionTime)
        if hasFailedEverywhere(app) {
            app.end(.failed, why, at: time)
        } else {
            app.requeue(why, at: time)
        }
    }
}
