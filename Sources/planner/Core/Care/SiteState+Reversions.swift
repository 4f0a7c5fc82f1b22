import Contracts

/// A rollback is an exchange of data on each device, with the states that these have kept. Since format 4.
extension SiteState {
    private func versions(of reversion: Reversion) -> [PreviousVersion] {
        care.versions.filter { $0.number != 0 && reversion.versions.contains($0.number) }
    }

    func states(of reversion: Reversion) -> [KeptState] {
        reversion.scope.states(of: versions(of: reversion).map(\.states)).filter { apps[$0.app] != nil }
    }

    /// An app that only lends its data keeps its settings, unless that data is of another image.
    private func specifications(of reversion: Reversion) -> [SubmittedApp] {
        let targets = versions(of: reversion).map(\.app)
        return states(of: reversion).compactMap { state in
            guard let present = apps[state.app]?.specification, present != state.specification,
                targets.contains(state.app) || !present.hasSameImage(as: state.specification)
            else { return nil }
            return SubmittedApp(specification: state.specification)
        }
    }

    /// Nil if no files change.
    private func exchange(for reversion: Reversion) -> JointExchange? {
        let states = states(of: reversion)
        let hasFiles = states.contains { !$0.data.isEmpty || $0.specification.files.contains(where: \.isChangeable) }
        guard reversion.scope != .none, hasFiles else { return nil }
        let exchanges = Set(states.map(device)).sorted().enumerated().map { index, node in
            let data = states.filter { $0.node == node }.flatMap(\.data)
            return DataExchange(id: care.lastNumber + 1 + UInt64(index), node: node, data: data, homes: [node])
        }
        return JointExchange(exchanges: exchanges, apps: states.map(\.app), versions: specifications(of: reversion))
    }

    /// An app without data only has to stop, wherever it is now.
    private func device(of state: KeptState) -> NodeID {
        state.data.isEmpty ? apps[state.app]?.node ?? state.node : state.node
    }

    func check(_ reversion: Reversion) throws(Refusal) {
        let targets = versions(of: reversion).map(\.app)
        guard !targets.isEmpty, Set(targets).count == reversion.versions.count else {
            throw Refusal(.orderWithoutEffect, "the cluster no longer has that earlier version")
        }
        for state in states(of: reversion) where !state.data.isEmpty {
            let home = name(of: state.node)
            if let record = state.data.flatMap({ data[$0] }).first(where: { $0.node != state.node && !isTied($0) }) {
                throw Refusal(
                    .dataElsewhere,
                    "the earlier data of \(state.app) is on \(home), and it has moved to \(name(of: record.node)) since"
                )
            }
            guard isAway(state.node) else { continue }
            throw Refusal(.dataElsewhere, "the earlier data of \(state.app) is on \(home), which is silent")
        }
        if let joint = exchange(for: reversion) { return try check(joint) }
        guard !specifications(of: reversion).isEmpty else {
            throw Refusal(.orderWithoutEffect, "\(targets[0]) has that version already")
        }
        try check(specifications(of: reversion))
    }

    mutating func revert(_ reversion: Reversion, isAutomatic: Bool = false) {
        let (undone, states) = (versions(of: reversion), states(of: reversion))
        let (joint, specifications) = (exchange(for: reversion), specifications(of: reversion))
        if undone.contains(where: { $0.app == care.watch?.app }) { stopWatching() }
        for earlier in specifications.map(\.specification) {
            let present = apps[earlier.name]?.specification.imageDigests
            if earlier.imageDigests != present { care[.image, earlier.name]?.rejectedImage = present }
        }
        let names = specifications.map(\.specification.name)
        care.versions.removeAll { $0.hasPresentData && names.contains($0.app) }
        for name in names { endFirstStart(of: name) }
        for app in names.compactMap({ apps[$0] }) { cancelRollingUpdate(after: app, "was rolled back") }
        guard let joint else {
            for version in specifications {
                guard let app = apps[version.specification.name] else { continue }
                replace(app, by: version, at: time)
                holdJob(app.name)
            }
            return
        }
        care.lastNumber += UInt64(joint.exchanges.count)
        let number = nextIncarnation
        nextIncarnation += 1
        var rollbacks: [NodeID: DataRollback] = [:]
        for state in states {
            let step = DataRollback.Step(
                app: state.app, state: state.data.isEmpty ? nil : state.number,
                files: undone.first { $0.app == state.app && !$0.hasPresentData }?.version.incarnation)
            let empty = DataRollback(steps: [], number: number, isAutomatic: isAutomatic)
            rollbacks[device(of: state), default: empty].steps.append(step)
        }
        let kept = versions(of: reversion)
        care.versions.removeAll(where: kept.contains)
        for version in kept { rememberPresent(insteadOf: version, states, as: number) }
        // They stay the newest until all devices have finished, so that a rollback which has failed can be repeated.
        care.versions += kept
        begin(joint, rollbacks: rollbacks, versions: undone.map(\.number))
        // Only that device has its single files.
        for state in states where apps[state.app]?.phase == .pending {
            apps[state.app]?.preferredNode = rollbacks.first { $0.value.steps.contains { $0.app == state.app } }?.key
        }
    }

    /// A device has ended its part. It has either used up the earlier states, or not kept the present ones.
    mutating func settleVersions(after ended: ExchangeRecord, among group: [ExchangeRecord]) {
        guard let rollback = ended.rollback else { return }
        for step in rollback.steps {
            let gone = ended.failure == nil ? step.state : rollback.number
            for index in care.versions.indices {
                let place = care.versions[index].states.firstIndex { $0.app == step.app && $0.number == gone }
                if let place { care.versions[index].states[place].data = [] }
            }
        }
        guard group.allSatisfy({ $0.number == nil && $0.failure == nil }) else { return }
        care.versions.removeAll { ended.versions.contains($0.number) }
    }

    /// So that a second rollback undoes the first.
    private mutating func rememberPresent(insteadOf version: PreviousVersion, _ states: [KeptState], as number: UInt64)
    {
        let present = version.states.compactMap { kept -> KeptState? in
            guard let state = states.first(where: { $0.app == kept.app }), let app = apps[kept.app] else { return nil }
            return KeptState(
                specification: app.specification, node: device(of: state), number: number, data: state.data)
        }
        guard let app = apps[version.app], let own = present.first else { return }
        remember(EarlierVersion(app), on: own.node, states: present, orderedAt: time)
    }
}
