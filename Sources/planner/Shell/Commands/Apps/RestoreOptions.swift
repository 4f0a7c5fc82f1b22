import ArgumentParser
import Contracts
import PlannerCore
import Runtime

/// Which apps of a backup are started. The backup may be old, and may lack the volumes.
struct RestoreOptions: ParsableArguments {
    @Flag(help: "Leave the site's apps as they are, and start no app whose data is missing.")
    var onlyMissing = false

    @Option(help: ArgumentHelp("With --only-missing: this volume was restored on the node of --on.", valueName: "name"))
    var restored: [String] = []

    @Flag(help: "With --only-missing: start apps also with empty volumes and folders.") var withoutData = false

    /// Says on standard error which apps it leaves out, and why.
    func select(_ apps: [AppSpecification], _ planner: LocalClient) async throws -> [AppSpecification] {
        guard onlyMissing else { return apps }
        let existing = Set(try await planner.get("/apps", as: [AppStatus].self).map(\.name))
        let reasons = reasons(toLeaveOut: apps, existing: existing)
        for (name, reason) in reasons.sorted(by: { $0.key < $1.key }) { Console.show("\(name) \(reason)") }
        return apps.filter { reasons[$0.name] == nil }
    }

    /// By app: a sentence that follows its name.
    func reasons(toLeaveOut apps: [AppSpecification], existing: Set<String>) -> [String: String] {
        var reasons: [String: String] = [:]
        for app in apps {
            let missing = withoutData ? [] : app.volumes.filter(isMissing).map(\.source)
            if existing.contains(app.name) {
                reasons[app.name] = "exists, and stays as it is"
            } else if !missing.isEmpty {
                reasons[app.name] =
                    "is not started, because the backup lacks \(missing.joined(separator: ", ")). If a device still has that, "
                    + "run `poise up --on DEVICE` with the app's Compose file. To start it without, add --without-data"
            }
        }
        for app in apps where reasons[app.name] == nil {
            guard let owner = app.networkOwner, reasons[owner] != nil, !existing.contains(owner) else { continue }
            reasons[app.name] = "is not started, because it needs the network of \(owner)"
        }
        return reasons
    }

    /// A backup has no folders of a device. Sockets and the kernel's files are no data.
    private func isMissing(_ mount: VolumeMount) -> Bool {
        switch mount.kind {
        case .volume: !restored.contains(mount.source)
        case .bind:
            !mount.readOnly && !mount.source.hasSuffix(".sock")
                && !["/dev", "/etc/localtime", "/etc/timezone", "/proc", "/run", "/sys", "/var/run"].contains {
                    mount.source == $0 || mount.source.hasPrefix($0 + "/")
                }
        case .tmpfs, .remote: false
        }
    }
}
