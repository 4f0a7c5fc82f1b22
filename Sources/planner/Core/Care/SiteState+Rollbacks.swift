import Contracts

/// Apps that update themselves, and the way back to the version before an update.
extension SiteState {
    /// Milliseconds for which an app that has updated itself must work.
    static let watchTime: Int64 = 600_000

    /// The new version has started, so the earlier one no longer comes back by itself.
    mutating func noteStart(of app: AppRecord, after earlier: EarlierVersion?) {
        guard format >= 3, let node = app.node else { return }
        if care.watch?.app == app.name, earlier != nil {
            care.watch?.until = time + Self.watchTime
            apps[app.name]?.isWatched = true
        }
        let isUpdate = earlier.map { $0.specification != app.shared } ?? false
        care.versions.removeAll { $0.app == app.name && (isUpdate || $0.isRestored) }
        if isUpdate, let earlier {
            care.versions.append(PreviousVersion(version: earlier, node: node, until: time + DataForUpdate.lifetime))
        }
    }

    /// See ``PlacedApp/dataForUpdate``.
    func dataForUpdate(of app: AppRecord) -> DataForUpdate? {
        guard format >= 3, app.phase == .placed else { return nil }
        let restored = care.versions.first {
            $0.isRestored && $0.version.specification == app.shared && $0.node == app.node
        }
        guard restored != nil || app.earlier.map({ $0.specification != app.shared }) == true else { return nil }
        return DataForUpdate(needsWayBack: care.watch?.app == app.name, restores: restored?.version.incarnation)
    }

    func check(rollBack name: String, withData: Bool) throws(Refusal) {
        guard let app = apps[name] else { throw Refusal(.unknownApp, name) }
        guard let previous = care.versions.first(where: { $0.app == name }),
            previous.version.specification != app.shared
        else {
            throw Refusal(.orderWithoutEffect, "the site knows no earlier version of \(name)")
        }
        guard app.phase != .moving, app.phase != .placed else {
            throw Refusal(.appMoving, "\(name) is being moved or started: try again when it runs")
        }
        if withData, let record = localRecords(of: app).first(where: { $0.node != previous.node }) {
            throw Refusal(
                .dataElsewhere,
                "the earlier data of \(name) is on \(self.name(of: previous.node)), and it has moved to \(self.name(of: record.node)) since"
            )
        }
        try check([SubmittedApp(specification: previous.version.specification.value)])
    }

    mutating func rollBack(_ name: String, withData: Bool) {
        guard let app = apps[name], let index = care.versions.firstIndex(where: { $0.app == name }) else { return }
        let earlier = care.versions[index].version.specification.value
        care.versions[index].isRestored = withData
        if care.watch?.app == name { care.watch = nil }
        if earlier.imageDigests != app.specification.imageDigests {
            care[.image, name]?.rejectedImage = app.specification.imageDigests
        }
        replace(app, by: SubmittedApp(specification: earlier), at: time)
    }

    mutating func updateItself(_ name: String, to image: ImageDigests) {
        guard apps[name]?.specification.imageDigests != image, care[.image, name]?.rejectedImage != image else {
            return
        }
        care[.image, name]?.rejectedImage = nil
        // A first start may have to convert much data.
        care.watch = UpdateWatch(app: name, image: image, until: time + Self.hour)
        restart(name, with: image, at: time)
    }

    /// Ends the watch of an app that has updated itself: because it works, or by going back.
    mutating func watchUpdate() {
        care.versions = care.versions.filter { apps[$0.app] != nil && $0.until > time }
        guard let watch = care.watch else { return }
        guard let app = apps[watch.app], (app.next?.value ?? app.specification).imageDigests == watch.image else {
            // It could not even start, or the operator has chosen another image.
            if let reason = apps[watch.app]?.reason, reason.hasPrefix(AppRecord.failedUpdateReason) {
                endWatch(watch, reason)
            }
            care.watch = nil
            return
        }
        let isOver = time >= watch.until
        let isIll = app.condition.map { $0.isCrash || isOver && $0.isUnready } ?? false
        if app.phase == .placed, isOver, let earlier = app.earlier {
            apps[app.name]?.returnToEarlierVersion(earlier, "it has not started within an hour", at: time)
        } else if app.phase == .failed || app.phase == .running && isIll {
            let cause = app.phase == .failed ? app.reason : reason(ofCondition: app) ?? ""
            do throws(Refusal) {
                try check(rollBack: app.name, withData: true)
                rollBack(app.name, withData: true)
                endWatch(watch, "the new image has failed, so the earlier one and its data are back: \(cause)")
            } catch { endWatch(watch, "the new image has failed (\(cause)), and it can't go back: \(error.detail)") }
        } else if isOver {
            apps[app.name]?.isWatched = false
            care.watch = nil
            saveListOfApps()
        }
    }

    private mutating func endWatch(_ watch: UpdateWatch, _ failure: String) {
        care[.image, watch.app]?.rejectedImage = watch.image
        care[.image, watch.app]?.failure = failure
        apps[watch.app]?.isWatched = false
        saveListOfApps()
        care.watch = nil
    }
}
