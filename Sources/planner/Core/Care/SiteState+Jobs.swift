import Contracts

/// Apps with the label `poise.schedule`. The chain itself starts them, so each time of a job counts once in the site.
extension SiteState {
    /// Minutes. Times that have passed while the site was off are made up for by one run, unless they are older.
    private static let longestGap: Int64 = 7 * 1_440
    /// Minutes. If the clocks go back by less, jobs wait until they have caught up.
    private static let smallJump: Int64 = 180

    func isJob(_ specification: AppSpecification) -> Bool { supports(.chores) && specification.schedule != nil }

    /// A job that is submitted doesn't run before its time.
    mutating func holdJob(_ name: String) {
        guard let app = apps[name], app.phase == .pending, !app.isWaiting, isJob(app.specification) else { return }
        queue.removeAll { $0 == name }
        apps[name]?.end(.completed, AppReason(.notRunYet), at: time)
    }

    /// - Parameter minute: of UTC.
    mutating func startJobs(through minute: Int64) {
        let last = care.minute
        guard minute > last || last - minute > Self.smallJump else { return }
        care.minute = minute
        guard last > 0, minute > last else { return }
        for app in apps.ascending where app.hasEnded {
            let start = max(last, minute - Self.longestGap)
            if app.specification.schedule?.isDue(after: start, through: minute, care.settings.clock) == true {
                startAgain(app.name)
            }
        }
    }

    /// Jobs whose next time has come while they still run, or still wait to.
    var overdueJobs: [SiteProblem] {
        let jobs = apps.values.filter { isJob($0.specification) && !$0.hasEnded && !$0.isStopped }
        let clock = care.settings.clock
        return jobs.sorted { $0.name < $1.name }.compactMap { job in
            let began = wallTime - (time - job.since)
            let start = max(began / 60_000, care.minute - Self.longestGap)
            guard job.specification.schedule?.isDue(after: start, through: care.minute, clock) == true else {
                return nil
            }
            let state = job.phase == .pending ? "has been waiting to start" : "has been running"
            return SiteProblem(.job, job.name, "\(state) since \(clock.local(began))")
        }
    }

    /// When a job has ended and when it runs next, for people; nil for other apps.
    func timetable(of app: AppRecord) -> String? {
        guard let schedule = app.specification.schedule else { return nil }
        let (clock, now) = (care.settings.clock, wallTime)
        let minute = now / 60_000 + clock.offset(at: now / 60_000)
        let next = schedule.first(after: minute, through: minute + 4 * 366 * 1_440).map { "next at \(LocalMinute($0))" }
        let last =
            why(app).code == .notRunYet
            ? nil : "\(app.phase.rawValue) at \(clock.local(now - (time - app.since)))"
        return [last, next].compactMap(\.self).joined(separator: ", ")
    }
}
