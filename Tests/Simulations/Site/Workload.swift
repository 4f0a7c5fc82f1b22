import Contracts
import PlannerCore
import SimulationKernel

/// The apps that a site is asked to run, and to remove.
struct Workload {
    /// A label on jobs: after so many milliseconds of running the program exits.
    static let runtimeLabel = "simulation.runtime"

    private(set) var submissions: [(time: Int64, apps: [Submission])] = []
    private(set) var removed: Set<String> = []
    private(set) var removalTime: Int64 = 0
    /// Apps that exit by themselves.
    private(set) var jobs: Set<String> = []
    /// All submitted apps by name.
    private(set) var specifications: [String: AppSpecification] = [:]
    /// In ascending order.
    private(set) var names: [String] = []

    /// - Parameters:
    ///   - capacities: of the founders, in thousandths of a core.
    ///   - isLong: the last requests come after 16 s instead of 9 s.
    init(_ time: SimulatedTime, capacities: [Int], isLong: Bool) {
        let end = isLong ? 16_000 : 9_000
        if time.chance(perMille: 200) { fillDevices(time, capacities) } else { fillFirstDevice(time, end) }
        if time.chance(perMille: 300) {
            var job = Self.app("job", time, Int(time.draw(80...320)))
            job.labels = [Self.runtimeLabel: String(time.draw(2_000...15_000))]
            job.restart = .never
            submissions.append((2_000, [Submission(specification: job)]))
            jobs.insert("job")
        }
        if time.chance(perMille: 300) {
            removed.insert("app0")
            removalTime = time.draw(7_000...end + 1_000)
        }
        listApps()
    }

    /// Small apps, all from the beginning.
    init(_ time: SimulatedTime, apps: Int) {
        submissions = [(1_000, (0..<apps).map { Submission(specification: Self.app("app\($0)", time, 5)) })]
        listApps()
    }

    /// Only the standby of ``SynchronousLedger`` is simulated.
    func withoutStandbys(if isWanted: Bool) -> Workload {
        guard isWanted else { return self }
        var workload = self
        for (index, submission) in submissions.enumerated() {
            for place in submission.apps.indices {
                workload.submissions[index].apps[place].specification.labels[Protection.label] = Protection.off
            }
        }
        workload.listApps()
        return workload
    }

    private mutating func listApps() {
        for submission in submissions.flatMap(\.apps) {
            specifications[submission.specification.name] = submission.specification
        }
        names = specifications.keys.sorted()
    }

    /// Three to six apps on one device, so that some must move, and one app later.
    private mutating func fillFirstDevice(_ time: SimulatedTime, _ end: Int) {
        let apps = (0..<Int(time.draw(3...6))).map {
            Submission(specification: Self.app("app\($0)", time, Int(time.draw(80...320))), on: "pi1")
        }
        submissions.append((1_000, apps))
        let late = Submission(specification: Self.app("late", time, Int(time.draw(80...320))))
        submissions.append((time.draw(5_000...end), [late]))
    }

    /// Apps of 5 to 40 % of a device until 90 % of all processors are used, as in section 6.2 of the paper.
    private mutating func fillDevices(_ time: SimulatedTime, _ capacities: [Int]) {
        let limit = capacities.reduce(0, +) * 9 / 10
        var load = 0
        while true {
            let demand = Int(time.draw(50...400)) * (capacities.min() ?? 1_000) / 1_000
            guard load + demand <= limit else { break }
            let app = Self.app("app\(submissions.count)", time, demand)
            submissions.append((1_000 + time.draw(0...7_000), [Submission(specification: app)]))
            load += demand
        }
    }

    private static func app(_ name: String, _ time: SimulatedTime, _ millicores: Int) -> AppSpecification {
        let volume = VolumeMount(kind: .volume, source: "\(name)-data", target: "/data")
        return AppSpecification(
            name: name, image: "busybox", volumes: time.chance(perMille: 250) ? [volume] : [], restart: .always,
            cpuMillicores: millicores, isolated: time.chance(perMille: 400) ? .freeze : .run,
            recovery: time.chance(perMille: 200) ? .fresh : .wait)
    }
}
