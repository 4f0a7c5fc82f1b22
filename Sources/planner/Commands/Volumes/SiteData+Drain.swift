import Contracts
import PlannerCore
import Runtime

/// Running apps take their data away from a drained device. That of jobs and stopped apps is copied.
extension SiteData {
    /// The data on a device that no app there runs with, in groups that must stay together.
    func restingData(on device: String) -> [[DataName]] {
        let own = records.filter { $0.node == device && !$0.isLost && $0.networkSource == nil }
        return groups(of: own.filter { !users(of: $0.name).contains(where: \.isPlaced) }.map(\.name))
    }

    /// A device that has the other data of its apps comes first.
    ///
    /// - Throws: ``InputError`` if it stays.
    func refuge(for group: [DataName], from source: String) throws(InputError) -> Device {
        let apps = group.flatMap(users).map(\.specification)
        guard !apps.isEmpty else {
            throw InputError("no app uses it", "`poise volumes move` takes it to another device")
        }
        if let tied = group.first(where: { record($0)?.isTied == true }) {
            throw InputError(
                "\(tied.name) is not below POISE_DATA", "add a folder above it to POISE_DATA on both devices")
        }
        let running = apps.flatMap(\.data).filter { home(of: $0) == source }.flatMap(users).first(where: \.isPlaced)
        if let running {
            throw InputError("\(running.name) stays with other data of \(apps[0].name)", "move that app first")
        }
        let others = apps.flatMap(\.data).compactMap(home).filter { $0 != source }
        let suitable = devices.filter { device in
            device.name != source && !device.isDrained && device.problem == nil && apps.allSatisfy(device.mayRun)
                && group.allSatisfy(device.carries)
        }
        guard let device = suitable.first(where: { others.contains($0.name) }) ?? suitable.first else {
            throw InputError("no other device may run \(apps[0].name)", "`poise explain \(apps[0].name)` says why")
        }
        return device
    }
}

extension DataClient {
    /// Data that stays on a drained device.
    struct Leftover: Encodable {
        var data: [DataName]
        var apps: [String]
        var reason: String
        /// Whether it had a device to go to, and the copy has failed.
        var hasFailed: Bool
    }

    /// - Parameter attempts: a job may start while its data is copied.
    func moveRestingData(from source: String, attempts: Int = 3) async throws -> [Leftover] {
        let known = try await SiteData(planner)
        if let device = known.device(source), !device.isAbsent, try await planner.care().exchanges != nil {
            // An app may have single files and no other data.
            try await carryFiles(of: known.apps.filter { $0.node == source && !$0.isPlaced }, from: device)
        }
        guard !known.restingData(on: source).isEmpty else { return [] }
        let site = try await SiteData.whole(self)
        var leftovers: [Leftover] = []
        for group in site.restingData(on: source) {
            var hasTarget = false
            do {
                let target = try site.refuge(for: group, from: source)
                hasTarget = true
                try await move(group, to: target, site)
                Console.show("\(target.name) has \(group.listed) now")
            } catch {
                let apps = Set(group.flatMap(site.users).map(\.name)).sorted()
                leftovers.append(Leftover(data: group, apps: apps, reason: "\(error)", hasFailed: hasTarget))
            }
        }
        guard leftovers.contains(where: \.hasFailed), attempts > 1 else { return leftovers }
        return try await moveRestingData(from: source, attempts: attempts - 1)
    }
}
