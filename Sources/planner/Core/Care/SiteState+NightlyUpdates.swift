import Contracts

/// Apps that update themselves, and go back if the new image fails.
extension SiteState {
    /// Milliseconds for which an app that has updated itself must work.
    static let watchTime: Int64 = 600_000
    /// Milliseconds for which the earlier version must work before it counts as back.
    private static let recoveryTime: Int64 = 10_000

    mutating func updateItself(_ name: String, to image: ImageDigests, foreignClients: [String]) {
        guard apps[name]?.specification.imageDigests != image, care[.image, name]?.rejectedImage != image else {
            return
        }
        care[.image, name]?.rejectedImage = nil
        // A first start may have to convert much data.
        care.watch = UpdateWatch(app: name, image: image, until: time + Self.hour, foreignClients: foreignClients)
        restart(name, with: image, at: time)
    }

    /// Ends the watch of an app that has updated itself: because it works, or by going back.
    mutating func watchUpdate() {
        care.versions = care.versions.filter { apps[$0.app] != nil && $0.until > time }
        guard let watch = care.watch else { return }
        if let cause = watch.cause { return watchReturn(watch, after: cause) }
        guard let app = apps[watch.app], app.newestSpecification.imageDigests == watch.image else {
            // It could not even start, or the operator has chosen another image.
            guard let reason = apps[watch.app].map(why), reason.code == .updateFailed else { return stopWatching() }
            return watch.version == nil ? endWatch(watch, reason.text) : goBack(watch, after: reason.rest)
        }
        let isOver = time >= watch.until
        let isIll = app.condition.map { $0.isCrash || isOver && $0.isUnready } ?? false
        if app.phase == .placed, isOver, mayHaveConvertedData(app) {
            endWatch(watch, "the new image has not started within an hour, and may be converting its data")
        } else if app.phase == .placed, isOver, let earlier = app.earlier {
            apps[app.name]?.returnToEarlierVersion(earlier, AppReason(.startedTooLate), at: time)
        } else if app.phase == .failed || app.phase == .running && isIll {
            goBack(watch, after: app.phase == .failed ? app.reason : reason(ofCondition: app) ?? "")
        } else if isOver {
            apps[app.name]?.isWatched = false
            stopWatching()
            saveListOfApps()
        }
    }

    private mutating func goBack(_ watch: UpdateWatch, after cause: String) {
        do throws(Refusal) {
            if supports(.keptWrites) { return try goBackWithoutData(watch, after: cause) }
            guard supports(.versionHistory) else {
                try check(rollBack: watch.app, withData: true)
                rollBack(watch.app, withData: true)
                return endWatch(watch, success(of: watch, after: cause))
            }
            let reversion = Reversion(versions: [watch.version ?? 0], scope: .all)
            try check(reversion)
            if let other = foreignUsers(of: reversion, watch).first {
                throw Refusal(.dataInUse, "\(other) of another project uses that data. Decide with `poise rollback`")
            }
            beginReturn(reversion, watch, after: cause)
        } catch { endWatch(watch, "the new image has failed (\(cause)), and it can't go back: \(error.detail)") }
    }

    /// Clients may have heard of writes since the update, so only the operator sets data back.
    private mutating func goBackWithoutData(_ watch: UpdateWatch, after cause: String) throws(Refusal) {
        guard apps[watch.app]?.specification.imageDigests == watch.image else {
            return endWatch(watch, success(of: watch, after: cause))
        }
        guard care.versions.first(where: { $0.number == watch.version })?.states.first?.data.isEmpty != false else {
            return endWatch(
                watch,
                "the new image has failed (\(cause)). It stays, because it may have confirmed writes: "
                    + "`poise rollback \(watch.app)` sets these aside, and with --keep-data it keeps them")
        }
        let reversion = Reversion(versions: [watch.version ?? 0], scope: .none)
        try check(reversion)
        beginReturn(reversion, watch, after: cause)
    }

    private mutating func beginReturn(_ reversion: Reversion, _ watch: UpdateWatch, after cause: String) {
        revert(reversion, isAutomatic: true)
        endWatch(watch, "the new image has failed (\(cause)), and Poise is returning to the earlier one")
        care.watch = UpdateWatch(app: watch.app, image: watch.image, until: time + Self.hour, cause: cause)
    }

    private func foreignUsers(of reversion: Reversion, _ watch: UpdateWatch) -> [String] {
        let records = states(of: reversion).flatMap { state in state.data.compactMap { data[$0, state.node] } }
        let project = apps[watch.app]?.specification.project
        return watch.foreignClients + records.flatMap(users).filter { $0.specification.project != project }.map(\.name)
    }

    /// Only what was reached is told.
    private mutating func watchReturn(_ watch: UpdateWatch, after cause: String) {
        guard let app = apps[watch.app] else { return stopWatching() }
        let hasFailed =
            app.phase == .failed || app.condition?.isFailure == true || reason(ofHalfRestored: app) != nil
            || app.specification.imageDigests == watch.image
        if hasFailed || time >= watch.until {
            endWatch(watch, "the new image has failed (\(cause)), and the earlier one doesn't run: see `poise ps`")
        } else if app.phase == .running, app.condition?.isUnready != true, time - app.since >= Self.recoveryTime {
            endWatch(watch, success(of: watch, after: cause))
        }
    }

    private func success(of watch: UpdateWatch, after cause: String) -> String {
        guard supports(.keptWrites) else {
            return "the new image has failed, so the earlier one and its data are back: \(cause)"
        }
        let text = "the new image has failed, so the earlier one is back: \(cause)"
        let earlier = apps[watch.app]?.shared
        guard let version = care.versions.last(where: { $0.version.specification == earlier }),
            let other = version.states.dropFirst().first
        else { return text }
        return text + ". It may have changed the data of \(other.app): "
            + "`poise rollback --deps --to \(version.number) \(watch.app)` sets that back"
    }

    private mutating func endWatch(_ watch: UpdateWatch, _ failure: String) {
        care[.image, watch.app]?.rejectedImage = watch.image
        care[.image, watch.app]?.failure = failure
        apps[watch.app]?.isWatched = false
        saveListOfApps()
        stopWatching()
    }

    mutating func stopWatching() {
        care.watch = nil
        for app in apps.values where supports(.versionHistory) && app.isWatched { apps[app.name]?.isWatched = false }
    }
}
