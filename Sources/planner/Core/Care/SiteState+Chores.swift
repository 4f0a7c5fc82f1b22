import Contracts

/// Which chores there are, when each is due, and which device does it.
extension SiteState {
    static let hour: Int64 = 3_600_000
    static let day = 24 * hour

    /// Milliseconds from one attempt of a chore to the next, if it went well; nil if there is no such chore.
    func interval(of kind: Chore.Kind, _ subject: String) -> Int64? {
        let (app, hasTarget) = (apps[subject], care.settings.target != nil)
        switch kind {
        case .backup: return !hasTarget ? nil : subject == Chore.site ? Self.hour : app?.specification.backupInterval
        case .trial: return hasTarget && app?.specification.backupInterval != nil ? 7 * Self.day : nil
        // Less than a day, so that it finds the window of the next night.
        case .check: return hasTarget && subject == Chore.site ? 20 * Self.hour : nil
        case .image: return app?.specification.updatesItself == true ? 20 * Self.hour : nil
        case .system:
            let facts = members.first { $0.name == subject }.flatMap { nodes[$0.id]?.report?.load.facts }
            return facts?.labels[Facts.maintenanceLabel] == "yes" ? 20 * Self.hour : nil
        case .restart, .upgrade, .exchange, .transfer: return nil
        }
    }

    /// For whom a chore may come again and again.
    private func subjects(of kind: Chore.Kind) -> [String] {
        switch kind {
        case .backup: [Chore.site] + apps.names
        case .trial, .image: apps.names
        case .check: [Chore.site]
        case .system: members.map(\.name)
        case .restart, .upgrade, .exchange, .transfer: []
        }
    }

    /// Makes and removes records, and numbers those that are due.
    mutating func planChores(at now: Int64) {
        var records = care.records.filter { interval(of: $0.kind, $0.subject) != nil }
        func key(_ record: ChoreRecord) -> String { "\(record.subject)/\(record.place ?? 0)" }
        for kind in Chore.Kind.allCases {
            let known = Set(records.filter { $0.kind == kind }.map(key))
            for place in care.settings.places(of: kind) {
                let all = subjects(of: kind).filter { interval(of: kind, $0) != nil }
                let new = all.map { ChoreRecord(kind: kind, subject: $0, since: now, place: place) }
                records += new.filter { !known.contains(key($0)) }
            }
        }
        let saved = Set(records.filter { $0.kind == .backup && $0.doneAt > 0 }.map(key))
        for (index, record) in records.enumerated() where records[index].number == nil && isDue(record, at: now) {
            guard saved.contains(key(record)) || ![.trial, .check].contains(record.kind) else { continue }
            let number = care.newNumber()
            records[index].number = number
            // One that fails again and again doesn't pause its whole project each time.
            if record.failure == nil { share(number, withProjectOf: record, in: &records, restarts: false) }
        }
        care.records = records
        beginSystemUpdate(at: now)
    }

    private func isDue(_ record: ChoreRecord, at now: Int64) -> Bool {
        guard var wait = interval(of: record.kind, record.subject) else { return false }
        if record.kind == .system { return false }
        if record.kind == .check || record.kind == .image, record.failure == nil || record.kind == .image,
            !care.settings.isInWindow(now)
        {
            return false
        }
        if record.failure != nil, record.kind != .image {
            wait = min(wait, record.kind == .backup ? 300_000 : record.kind == .check ? Self.hour : 6 * Self.hour)
        }
        // A clock that has jumped back must not stop the backups. A minute less, so that they don't drift.
        return abs(now - record.triedAt) >= wait - 60_000
    }

    /// For the placement of `here`; nil in a site without chores.
    func chores(for here: NodeID) -> DeviceChores? {
        var due = rolloutChore(for: here).map { [$0] } ?? []
        due += exchangeChores(for: here) + transferChores(for: here) + backupChores(for: here)
        let open = care.records.filter { $0.number != nil }
        for kind in [Chore.Kind.image, .trial, .check] {
            // Apps update themselves one after the other.
            let records = open.filter { $0.kind == kind }.compactMap { record in
                worker(for: record).map { (record, $0) }
            }
            for (record, node) in records.prefix(kind == .image ? 1 : .max) where node == here {
                var chore = Chore(kind, record.subject, number: record.number ?? 0)
                chore.rejectedImage = record.rejectedImage
                chore.place = record.place
                if let app = apps[record.subject] {
                    chore.apps = kind == .trial ? prerequisites(of: app) : dependencyStates(of: app).map(\.app)
                }
                due.append(chore)
            }
        }
        let own = openTransfers.filter { $0.order.source == here || $0.order.target == here }
        guard care.settings.target != nil || !due.isEmpty || !own.isEmpty else { return nil }
        var chores = DeviceChores(
            target: care.settings.target, secondTarget: care.settings.secondTarget, imageAge: care.settings.imageAge,
            due: due)
        chores.transfers = own.isEmpty ? nil : own
        return chores
    }

    /// The device that does a chore; nil while none can.
    func worker(for record: ChoreRecord) -> NodeID? {
        let able = members.filter { nodes[$0.id].map { !$0.isSilent && !$0.isWitness } == true }
        guard let app = apps[record.subject] else {
            return (able.first { $0.name == care.settings.target(at: record.place)?.device } ?? able.first)?.id
        }
        switch record.kind {
        case .backup:
            guard app.phase != .placed, app.phase != .moving, reason(toAwaitExchange: app) == nil,
                reason(toAwaitTransfer: app) == nil, reason(ofHalfRestored: app) == nil
            else { return nil }
            let node = localRecords(of: app).first?.node ?? app.node ?? able.first?.id
            return able.first { $0.id == node }?.id
        case .image:
            let isFree = care.watch == nil && (care.rollout == nil || care.rollout?.failure != nil)
            return isFree && app.phase == .running && app.condition?.isUnready != true ? app.node : nil
        default:
            let needs = prerequisites(of: app).compactMap { apps[$0] }.flatMap(\.needs)
            let own = able.map(\.id).filter { nodes[$0]?.isPresent == true && refusal(of: app.needs, on: $0) == nil }
            let forAll = own.filter { refusal(of: needs, on: $0) == nil }
            // The apps that it depends on may be bound to other devices than the app itself.
            let fit = forAll.isEmpty ? own : forAll
            let roomy = fit.filter { memoryRefusal(of: [app], on: $0) == nil }
            // In steps of a tenth, so that the choice lasts.
            func fullness(_ node: NodeID) -> Int32 { (nodes[node]?.report?.load.condition?.diskUsed ?? 0) / 100_000 }
            return roomy.min { (fullness($0), $0 == app.node ? 1 : 0) < (fullness($1), $1 == app.node ? 1 : 0) }
        }
    }

    /// All that an app waits for, in an order in which they can start, and then the app.
    func prerequisites(of app: AppRecord) -> [String] {
        var (seen, order): (Set<String>, [String]) = ([], [])
        func visit(_ app: AppRecord) {
            guard seen.count < MoveOrder.groupLimit, seen.insert(app.name).inserted else { return }
            for dependency in app.specification.dependencies where dependency.condition != .sameNode {
                if let other = apps[dependency.app] { visit(other) }
            }
            order.append(app.name)
        }
        visit(app)
        return order
    }

    // MARK: Orders and results

    func check(ask kind: Chore.Kind, _ subjects: [String]) throws(Refusal) {
        for subject in subjects where kind.isOfHost || interval(of: kind, subject) == nil {
            throw Refusal(.orderWithoutEffect, "\(subject) has no chore `\(kind.rawValue)`")
        }
        for subject in subjects where kind == .trial && care.newest(.backup, subject)?.doneAt ?? 0 == 0 {
            throw Refusal(.orderWithoutEffect, "\(subject) has no backup yet: `poise backups` says why")
        }
    }

    /// A chore that is under way begins again, because it may have read its data already.
    mutating func ask(_ kind: Chore.Kind, _ subjects: [String]) {
        planChores(at: wallTime)
        for place in care.settings.places(of: kind) {
            for subject in subjects {
                let number = care.newNumber()
                guard let record = care[kind, subject, place] else { continue }
                var records = care.records
                share(number, withProjectOf: record, in: &records, restarts: true)
                care.records = records
                care[kind, subject, place]?.number = number
            }
        }
    }

    /// A site that is founded anew gets the apps of its newest list, so that is saved again at once.
    mutating func noteChange(by action: Order.Action) {
        switch action {
        case .submit, .remove, .update, .alert, .address, .care(.settings), .care(.rollBack), .care(.revert):
            saveListOfApps()
        default: break
        }
    }

    mutating func saveListOfApps() { if care.settings.target != nil { ask(.backup, [Chore.site]) } }

    mutating func change(_ settings: CareSettings) {
        let (old, names) = (care.settings, settings.targets.map(\.name))
        // A record stays with its repository. Another one has none of the backups.
        care.records = care.records.compactMap { record in
            guard record.kind.isOfBackups else { return record }
            guard let index = names.firstIndex(of: old.target(at: record.place)?.name ?? "") else { return nil }
            var record = record
            record.place = index == 0 ? nil : 1
            return record
        }
        care.settings = settings
        planChores(at: wallTime)
    }

    private func record(endedBy result: ChoreResult) -> ChoreRecord? {
        care.records.first { $0.kind == result.kind && $0.subject == result.subject && $0.number == result.number }
    }

    func check(_ result: ChoreResult, from sender: NodeID) throws(Refusal) {
        let isOpen =
            if result.kind.isOfHost {
                rolloutChore(for: sender).map { $0.kind == result.kind && $0.number == result.number } == true
            } else if result.kind == .exchange {
                exchangeChores(for: sender).contains { $0.number == result.number }
            } else if result.kind == .transfer {
                transferChores(for: sender).contains { $0.number == result.number }
            } else if let record = record(endedBy: result) {
                // The choice of a device for a trial or a check may change while one is under way.
                [.trial, .check].contains(result.kind) || worker(for: record) == sender
            } else { false }
        guard isOpen else {
            throw Refusal(.replayedMessage, "chore \(result.number) is not due on \(name(of: sender))")
        }
    }

    mutating func apply(_ result: ChoreResult, from sender: NodeID) {
        guard !result.kind.isOfHost else { return endRolloutStep(by: result) }
        guard result.kind != .exchange else { return endExchange(by: result) }
        guard result.kind != .transfer else { return endTransferStep(by: result) }
        let now = wallTime
        guard let ended = record(endedBy: result) else { return }
        let saved = result.kind == .backup ? apps(savedWith: ended, on: sender) : []
        for subject in [result.subject] + result.companions.filter(saved.contains) {
            guard var record = care[result.kind, subject, ended.place] else { continue }
            // One that was asked for later may need newer data.
            if record.number ?? 0 <= result.number { record.number = nil }
            (record.triedAt, record.failure) = (now, result.failure.map { "on \(name(of: sender)): \($0)" })
            if result.failure == nil { (record.doneAt, record.note) = (now, result.note) }
            care[result.kind, subject, ended.place] = record
        }
        if result.kind == .image, let image = result.image {
            updateItself(result.subject, to: image, foreignClients: supports(.versionHistory) ? result.companions : [])
        }
        if supports(.projectBackups) { repeatAfterOutage(ended, hasFailed: result.failure != nil) }
    }

    /// A restore test also fails while its repository is away, and its alert would outlast that by hours. The small
    /// backup of the list of apps shows whether the repository is away, and when it is back.
    ///
    /// - Parameter ended: as it was before this result.
    private mutating func repeatAfterOutage(_ ended: ChoreRecord, hasFailed: Bool) {
        func isList(_ record: ChoreRecord) -> Bool { record.kind == .backup && record.subject == Chore.site }
        let isInDoubt = ended.kind == .trial && hasFailed
        let isBack = isList(ended) && ended.failure != nil && !hasFailed
        for (index, record) in care.records.enumerated() where record.place == ended.place && record.number == nil {
            let isFailedTest = [.trial, .check].contains(record.kind) && record.failure != nil
            guard isInDoubt && isList(record) || isBack && isFailedTest else { continue }
            let number = care.newNumber()
            care.records[index].number = number
        }
    }

    // MARK: Problems

    var careProblems: [SiteProblem] {
        let now = wallTime
        let found = care.records.compactMap { record -> SiteProblem? in
            guard let interval = interval(of: record.kind, record.subject) else { return nil }
            let age = now - max(record.doneAt, record.since)
            let cause = record.failure.map { ": \($0)" } ?? ""
            let place = care.settings.secondTarget.map { "at \((care.settings.target(at: record.place) ?? $0).name)" }
            let date = record.doneAt > 0 ? "since \(care.settings.clock.local(record.doneAt))" : "yet"
            let last = place.map { "\($0) \(date)" } ?? date
            switch record.kind {
            case .backup where age > 2 * interval + 900_000:
                return SiteProblem(
                    record.subject == Chore.site ? .repository : .backup,
                    record.subject == Chore.site ? "site" : record.subject, "has had no backup \(last)\(cause)")
            case .trial where record.failure != nil || age > 2 * interval:
                return SiteProblem(.trial, record.subject, "has not worked \(last)\(cause)")
            case .check where record.failure != nil && (care[.backup, Chore.site, record.place]?.failure == nil):
                return SiteProblem(.check, "site", record.failure ?? "")
            case .image where record.failure != nil && (record.rejectedImage != nil || age > 3 * Self.day):
                return SiteProblem(.image, record.subject, record.failure ?? "")
            default: return nil
            }
        }
        let halfRestored = Set(exchanges.flatMap(\.apps)).sorted().compactMap { name in
            apps[name].flatMap(reason(ofHalfRestored:)).map { SiteProblem(.waiting, name, ": \($0)") }
        }
        // One that both places have is listed once.
        var seen: Set<String> = []
        return found.filter { seen.insert($0.id).inserted } + halfRestored + overdueJobs
            + (care.rollout?.failure.map { [SiteProblem(.rollout, "site", $0)] } ?? [])
    }
}
