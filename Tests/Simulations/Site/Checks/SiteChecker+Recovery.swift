import Contracts
import PlannerCore

extension SiteChecker {
    /// What is not yet as it should be after the last fault: all honest members have the newest block, each app runs once where the
    /// chain has it, and devices have joined or left as asked.
    func remainingProblems() -> [String] {
        let devices = site.devices.filter { $0.liar == nil }
        let heights = devices.map { $0.planner.state?.height ?? 0 }
        guard let newest = heights.max(),
            let state = devices.first(where: { $0.planner.state?.height == newest })?.planner.state
        else { return ["there is no chain"] }
        // A device that has left may get no blocks any more.
        let late = zip(devices, heights).filter { $1 + 1 < newest && state.nodes[$0.id] != nil }
            .map { "\($0.name) is at block \($1) of \(newest)" }
        let names =
            site.workload.names + (site.dataChanges?.wanted ?? [])
            + (site.ledger == nil ? [] : [SynchronousLedger.app])
        var busy = site.dataChanges?.isDone == false ? ["an order of the operator is not carried out"] : []
        busy += site.care?.remainingProblems(state) ?? []
        busy += site.ledger?.remainingProblems(state) ?? []
        let unknown = state.apps.names.filter { !names.contains($0) }
            .map { "\($0) exists and was not submitted" }
        var older = state.format < SiteFormat.newest ? ["the site still has format \(state.format)"] : []
        if site.parameters.isQuiet, !state.parameters.isQuiet { older.append("the site is not quiet yet") }
        let waiting = state.appStatuses.filter { $0.isUpdateWaiting == true }.map(\.name)
        let ofApps = names.compactMap { problem(of: $0, isUpdateWaiting: waiting.contains($0), state) }
        return older + late + membershipProblems(state) + ofApps + unknown + busy
    }

    private func problem(of name: String, isUpdateWaiting: Bool, _ state: SiteState) -> String? {
        let workload = site.workload
        let running = site.devices.flatMap { device in
            device.docker.containers(of: name).filter { $0.state == .running }.map { (device, $0.incarnation) }
        }
        let places = running.isEmpty ? "nowhere" : running.map { "on \($0.0.name) (\($0.1))" }.joined(separator: ", ")
        guard let app = state.apps[name] else {
            guard workload.removed.contains(name) else { return "\(name) is not in the chain" }
            return running.isEmpty ? nil : "\(name) is removed and runs \(places)"
        }
        if workload.removed.contains(name) { return "\(name) is not removed yet" }
        if site.dataChanges != nil, isUpdateWaiting, !hasLostData(name, state) {
            return "\(name) is not updated yet: it is \(site.description(app))"
        }
        switch app.phase {
        // A job ends with its device.
        case .completed where workload.jobs.contains(name),
            .failed where workload.jobs.contains(name) || site.faultPlan.hasFailingStarts:
            return running.isEmpty ? nil : "\(name) is \(app.phase.rawValue) and runs \(places)"
        case .running where running.count == 1 && running[0].0.id == app.node && running[0].1 == app.incarnation:
            let hasMemory = running[0].0.docker.memory(of: name)?.startNumber == firstStarts[name]
            // The apps of a dismissed device start anew.
            let mustHaveMemory = site.options.faults == .gossipOutages && site.setup.membershipChanges.departure == nil
            return mustHaveMemory && !hasMemory ? "\(name) has lost its memory" : nil
        case .pending where !hasRoom(for: app, state) || hasLostData(name, state): return nil
        case .running, .pending, .placed, .moving, .completed, .failed:
            return "\(name) is \(site.description(app)) and runs \(places)"
        }
    }

    private func membershipProblems(_ state: SiteState) -> [String] {
        var problems = site.devices.dropFirst(site.setup.founders).filter { state.nodes[$0.id] == nil }
            .map { "\($0.name) has not joined" }
        problems += state.members.filter { state.nodes[$0.id]?.isDrained == true }.map { "\($0.name) is still drained" }
        if state.parameters.isQuiet {
            problems += site.devices.filter { $0.liar == nil && state.nodes[$0.id]?.absent == true }
                .map { "\($0.name) is still absent" }
        }
        if let departure = site.setup.membershipChanges.departure {
            let device = site.devices[departure.device]
            // While it leaves it keeps apps that no other device has room for.
            let isWaiting =
                state.nodes[device.id]?.leaveDeadline != nil
                && state.apps.ascending.contains {
                    $0.phase.isPlaced && $0.node == device.id && !hasRoom(for: $0, state, except: device)
                }
            // It also keeps data that no other device may have.
            let remaining = device.planner.machine?.nodeStatuses.first { $0.name == device.name }?.remainingData ?? []
            let isHeld = remaining.contains { $0.holdsDevice && $0.state == .staying }
            if state.nodes[device.id] != nil, !isWaiting, !isHeld {
                problems.append("\(device.name) \(departure.kind.rawValue) and is still a member")
            }
        }
        return problems
    }

    /// Whether an honest device has room for the app, by what apps really need. A liar may report that it is full.
    private func hasRoom(for app: AppRecord, _ state: SiteState, except other: SimulatedDevice? = nil) -> Bool {
        func demand(_ app: AppRecord) -> Int { app.specification.cpuMillicores ?? 0 }
        return site.devices.contains { device in
            guard device.liar == nil, !device.isWitness, device !== other, let record = state.nodes[device.id],
                record.leaveDeadline == nil
            else { return false }
            let load = state.apps.ascending.reduce(0) { sum, app in
                let isHere = app.phase.isPlaced && (app.node == device.id || app.move?.to == device.id)
                return sum + (isHere ? demand(app) : 0)
            }
            // Measured loads differ a little from what the apps use.
            return load + demand(app) <= device.docker.millicores * 9 / 10
        }
    }
}
