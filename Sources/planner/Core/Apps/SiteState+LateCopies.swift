import Contracts

/// Protected apps whose copies are older than their label says.
extension SiteState {
    /// Milliseconds for the first copy after a start or a move.
    private static let firstCopyTime: Int64 = 60_000
    /// Milliseconds for which a move may hold up the copies.
    private static let moveTime: Int64 = 600_000

    /// Milliseconds from which a copy is clearly too old.
    static func ageLimit(_ protection: Protection) -> Int64 {
        protection.interval * 1_000 + max(30_000, protection.interval * 500)
    }

    private func isCopyOverdue(_ app: AppRecord) -> Bool {
        guard let protection = app.protection, app.phase == .running || app.phase == .moving else { return false }
        if app.isSynchronous || app.defaultProtection != nil {
            if app.currentStandby != nil || !needsStandby(app) { return false }
        } else if let newest = app.copies.first, time - newest.time < Self.ageLimit(protection) {
            return false
        }
        // A move doesn't end what was wrong before it.
        return app.copyOverdueAt != nil
            || time - app.since >= (app.phase == .moving ? Self.moveTime : Self.firstCopyTime)
    }

    private func lateCopies(of app: AppRecord, _ rest: RestingData, _ protection: Protection) -> String? {
        let newest = app.copies.first(where: \.isOfRest)?.time
        guard time - rest.since >= Self.firstCopyTime,
            newest.map({ time - $0 >= Self.ageLimit(protection.atRest) }) != false
        else { return nil }
        let source = asSource(app, removedUsers: removedUsersByRecord)
        return "doesn't run, and its data has no current standby: \(reason(ofLateCopies: source))"
    }

    /// Notes whether the copies are late. One new copy doesn't end that: the next must be in time, or not due for five minutes.
    func trackCopies(of app: inout AppRecord) {
        guard supports(.lateStandbys), let protection = app.protection else { return }
        if isCopyOverdue(app) {
            app.copyOverdueAt = time
        } else if app.currentStandby != nil {
            app.copyOverdueAt = nil
            app.copyDelay = nil
        } else if let last = app.copyOverdueAt, time - last > min(300_000, Self.ageLimit(protection) + 10_000) {
            (app.copyOverdueAt, app.copyDelay) = (nil, nil)
        }
    }

    /// That the interval of `poise.protect` is not kept, and why, for people: it follows the app's name. Nil if it is kept.
    func lateCopies(of app: AppRecord) -> String? {
        if let rest = app.rest, let protection = app.specification.protection {
            return lateCopies(of: app, rest, protection)
        }
        guard let protection = app.specification.protection, app.phase == .running || app.phase == .moving,
            app.copyOverdueAt != nil || isCopyOverdue(app)
        else { return nil }
        if app.specification.isSynchronous {
            return "has no standby in sync, so its newest writes are only on one device: \(reason(ofLateCopies: app))"
        }
        let age =
            app.copies.first.map { "the newest snapshot is \(Self.words(time - $0.time)) old" }
            ?? "there is no snapshot"
        return
            "is not replicated every \(Self.words(protection.interval * 1_000)) (\(age)): \(reason(ofLateCopies: app))"
    }

    /// Why an app whose standby nobody has asked for would wait for its device, in a cluster that could lose one. That
    /// is no problem. The text follows the app's name.
    func lateDefaultStandby(of app: AppRecord) -> String? {
        guard app.defaultProtection != nil, !app.copyTargets.isEmpty, canLoseDevice, !staysDown(app),
            app.currentStandby == nil, app.isRunning, time - app.since >= Self.firstCopyTime
        else { return nil }
        let reason = obstacle(toHolding: group(of: app)) ?? reason(ofLateCopies: app)
        return "has no standby in sync, so it would wait for its device: \(reason)"
    }

    private func reason(ofLateCopies app: AppRecord) -> String {
        guard !app.copyTargets.isEmpty else {
            let ports = HostPorts(self)
            return
                "no device can be its standby: \(refusals(of: app) { refusal(of: app, on: $0, ports, asStandby: true) })"
        }
        let targets = app.copyTargets.map { name(of: $0) }.joined(separator: ", ")
        if app.copyTargets.allSatisfy({ nodes[$0]?.absent != false }) {
            return "\(targets), which gets them, is silent"
        }
        if app.isSynchronous { return app.copyDelay ?? "\(targets) is catching up" }
        return app.copyDelay ?? "the snapshots for \(targets) take longer, or fail"
    }
}
