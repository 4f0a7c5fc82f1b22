import Contracts

/// The one list of what is wrong. A new kind needs a case with its words in ``SiteProblem/Kind``, and its rule here.
extension SiteState {
    private static let fullDisk = Int32(DiskUsage.fullPercent) * 10_000
    private static let wornDisk: Int32 = 900_000
    /// Thousandths of a degree. A Raspberry Pi slows down at 80 °C.
    private static let hot: Int32 = 80_000
    /// Milliseconds after which an app that runs nowhere is a problem.
    private static let longWait: Int64 = 60_000

    /// What is wrong as far as the chain knows, the worst first.
    public var problems: [SiteProblem] {
        let ofSite: [SiteProblem] = lossProblems + quorumProblem + addressProblem + proxyProblem + keyProblems
        let ofApps = apps.ascending.flatMap {
            [
                problem(ofHardware: $0), problem(ofPhase: $0), problem(ofCondition: $0), problem(ofHarm: $0),
                problem(ofGrowth: $0),
            ]
        }
        let ofRemovedApps = removedApps.ascending.compactMap(problem(ofRestingData:))
        let ofDevices = members.flatMap(problems(of:))
        return ofSite + securityProblems + ofDevices + ofApps.compactMap(\.self) + ofRemovedApps + careProblems
            + warnings
    }

    private var warnings: [SiteProblem] {
        let devices = operatorDevices
        return (members.count > 1 && devices.count == 1 ? [SiteProblem(.operator, "site", devices[0])] : [])
            + (members.count == 2 ? [SiteProblem(.pair, "site")] : []) + unprotectedData + outageWarning
    }

    /// Devices with a member's key and an older disk, as the members that are there report them.
    private var keyProblems: [SiteProblem] {
        var found: [SiteProblem] = []
        for member in members where nodes[member.id]?.absent == false {
            for conflict in nodes[member.id]?.report?.run?.conflicts ?? [] {
                let problem = SiteProblem(
                    conflict.isHeld ? .clone : .restored, conflict.name, conflict.text, remedy: conflict.remedy)
                guard members.contains(where: { $0.name == conflict.name }) else { continue }
                if !found.contains(where: { $0.id == problem.id }) { found.append(problem) }
            }
        }
        return found
    }

    private var securityProblems: [SiteProblem] {
        let theft = operators?.theft.map { [SiteProblem(.theft, "site", $0)] } ?? []
        return theft + devicesWithoutTunnel.map { SiteProblem(.unencrypted, $0) }
    }

    private var addressProblem: [SiteProblem] {
        guard let address, let other = reported(MigratorKey.conflictLabel).first else { return [] }
        return [SiteProblem(.address, "site", "\(other.value) answers for \(address)")]
    }

    /// Only the operator can give the proxy another configuration.
    private var proxyProblem: [SiteProblem] {
        guard let proxy = apps[WebProxy.name], proxy.specification.labels[WebProxy.publicPortLabel] == nil,
            let name = apps.ascending.compactMap(\.specification.webName).first(where: \.isPrivate)
        else { return [] }
        return [SiteProblem(.proxy, "site", "private names such as \(name.host)")]
    }

    private var quorumProblem: [SiteProblem] {
        let silent = voters.filter { nodes[$0.id]?.absent != false }.map(\.name)
        guard !silent.isEmpty, quorum.members - silent.count == quorum.votes else { return [] }
        return [SiteProblem(.quorum, "site", silent.joined(separator: ", "))]
    }

    private func problems(of member: Member) -> [SiteProblem] {
        guard let record = nodes[member.id] else { return [] }
        let name = member.name
        var found = record.slownessProblem(of: name).map { [$0] } ?? []
        guard !record.absent else { return found + [SiteProblem(.silent, name, since: record.seenAt)] }
        let condition = record.report?.load.condition ?? DeviceCondition()
        let storage = record.report?.load.storage ?? DeviceStorage()
        if !storage.fullDisks.isEmpty {
            let disks = storage.fullDisks.map { "\($0.percent) % full at \($0.path)" }
            found.append(SiteProblem(.disk, name, disks.joined(separator: ", and ")))
        } else if let used = condition.diskUsed, used >= Self.fullDisk {
            found.append(SiteProblem(.disk, name, "\(used / 10_000) % full"))
        }
        for (kind, paths) in [
            (SiteProblem.Kind.missingDisk, storage.missingDisks), (.strayFiles, storage.strayFolders),
        ]
        where !paths.isEmpty {
            found.append(SiteProblem(kind, name, paths.joined(separator: ", ")))
        }
        if let megabytes = storage.setAsideMegabytes { found.append(SiteProblem(.setAside, name, "\(megabytes)")) }
        if storage.hasMissedChange { found.append(SiteProblem(.missedChange, name)) }
        if let worn = condition.diskWorn, worn >= Self.wornDisk { found.append(SiteProblem(.wear, name)) }
        if let temperature = condition.temperature, temperature >= Self.hot {
            found.append(SiteProblem(.heat, name, "\(temperature / 1_000)"))
        }
        if condition.lacksVoltage { found.append(SiteProblem(.voltage, name)) }
        return found + condition.certificates.map(problem)
    }

    private func problem(of certificate: AppCertificate) -> SiteProblem {
        let now = wallTime
        let days = (certificate.end - now) / 86_400_000
        let end = certificate.end <= now ? "has run out" : days < 2 ? "runs out soon" : "runs out in \(days) days"
        return SiteProblem(.certificate, certificate.app, end)
    }

    private func problem(ofCondition app: AppRecord) -> SiteProblem? {
        guard app.phase.isPlaced, let condition = app.condition, let detail = reason(ofCondition: app) else {
            return nil
        }
        let ofDevice = "its device is too full. The room on the others: sudo poise explain \(app.name)"
        let remedy = app.specification.memoryBytes == nil ? ofDevice : nil
        return switch condition.kind {
        case .starting: nil
        case .restarting:
            condition.isCrashLoop
                ? SiteProblem(.restarting, app.name, detail, remedy: self.remedy(forUpdateOf: app)) : nil
        case .outOfMemory: condition.isCrashLoop ? SiteProblem(.outOfMemory, app.name, detail, remedy: remedy) : nil
        case .unhealthy: SiteProblem(.unhealthy, app.name, detail, remedy: self.remedy(forUpdateOf: app))
        case .stopped, .removed, .replaced: SiteProblem(.disturbed, app.name, detail)
        }
    }

    private func problem(ofRestingData app: AppRecord) -> SiteProblem? {
        guard let rest = app.rest, app.phase != .failed, let late = lateCopies(of: app) else { return nil }
        let check = "sudo poise doctor, on \(name(of: rest.node))"
        return SiteProblem(.copy, app.name, late, since: rest.since, remedy: app.copyTargets.isEmpty ? nil : check)
    }

    private func problem(ofPhase app: AppRecord) -> SiteProblem? {
        if let reason = reason(ofPreemption: app) { return SiteProblem(.preempted, app.name, reason, since: app.since) }
        if let problem = problem(ofRestingData: app) { return problem }
        guard !app.isStopped || reason(toAwaitExchange: app) != nil else { return nil }
        switch app.phase {
        case .failed:
            return SiteProblem(
                .failed, app.name, "has failed: \(app.reason)", since: app.since,
                remedy: app.failedNodes.isEmpty
                    ? remedy(forUpdateOf: app) : "correct this, and start it again: sudo poise up")
        // Also during the next attempt, so that the problem doesn't end and begin each minute.
        case .pending where isFailing(app), .placed where isFailing(app):
            return SiteProblem(
                .failed, app.name, "can't be started: \(app.reason)",
                remedy: "correct this. The cluster tries again by itself, and at once after sudo poise up")
        case .pending where time - app.since >= Self.longWait && reason(ofMissingHardware: app) == nil:
            if let (device, reason) = shortage(for: app) {
                let remedy = "stop another app there, or start it all the same: sudo poise move \(app.name) \(device)"
                return SiteProblem(.waiting, app.name, ": \(reason)", since: app.since, remedy: remedy)
            }
            let reason = unplaceableReason(app) ?? app.reason
            return SiteProblem(.waiting, app.name, reason.isEmpty ? "" : ": \(reason)", since: app.since)
        case .running where app.next != nil && app.failedMoves > 0,
            .moving where app.next != nil && app.failedMoves > 0:
            return SiteProblem(.update, app.name, app.reason)
        case .running, .moving:
            guard let late = lateCopies(of: app) else { return nil }
            let device = app.node.map { name(of: $0) } ?? "its device"
            let advice =
                app.specification.isSynchronous
                ? "It ends by itself when a standby has caught up"
                : "If the app changes too much, give poise.protect a longer time"
            let check = "sudo poise doctor, on \(device). \(advice)"
            return SiteProblem(
                .copy, app.name, late, since: app.copies.first?.time ?? app.since,
                remedy: app.copyTargets.isEmpty ? nil : check)
        default: return nil
        }
    }
}
