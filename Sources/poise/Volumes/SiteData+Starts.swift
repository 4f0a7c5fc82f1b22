import Compose
import Contracts
import PlannerDocuments
import Runtime

/// Apps that a command is about to start, and what their data must be like for that.
struct PlannedStart {
    var apps: [AppSpecification]
    /// By app: the paths beside its Compose file that it writes to under Docker Compose. The cluster has copies.
    var projectPaths: [String: Set<String>] = [:]
    /// The device of `--on`.
    var preferred: String?
    /// A project whose containers on this device will have stopped by then.
    var adoptedProject: String?
    /// Whether new apps may leave the anonymous volumes of Docker Compose's containers behind.
    var leavesAnonymousVolumes = true

    fileprivate func paths(of app: AppSpecification) -> [DataName] {
        guard DataSharing(labels: app.labels) == .exclusive else { return [] }
        return (projectPaths[app.name] ?? []).sorted().map { DataName(kind: .folder, name: $0) }
    }

    /// What the devices are asked about.
    func query(_ site: SiteData) -> DataQuery {
        var query = DataQuery(names: site.unrecorded(of: apps))
        let anonymous =
            leavesAnonymousVolumes ? [] : apps.filter(site.isNew).map { DataName(kind: .image, name: $0.name) }
        query.written = Set(apps.flatMap { $0.exclusiveData + paths(of: $0) } + anonymous).sorted()
        return query
    }
}

extension DataClient {
    /// Asks the devices, and changes nothing.
    ///
    /// - Returns: what they have answered; nil if the cluster is being founded.
    /// - Throws: ``InputError`` if an app's data would have two writers, or would be left behind.
    @discardableResult
    func check(_ start: PlannedStart) async throws -> SiteData? {
        var site: SiteData
        do { site = try await SiteData(planner) } catch let problem as Problem where problem.status == 503 {
            return nil
        }
        let query = start.query(site)
        if query.written != [] || query.names.contains(where: { $0.kind != .image }) { await site.survey(query, self) }
        try site.check(start)
        return site
    }
}

extension SiteData {
    /// - Precondition: the devices have answered ``PlannedStart/query(_:)``.
    func check(_ start: PlannedStart) throws {
        for app in start.apps {
            for name in app.exclusiveData {
                for device in places(of: name, for: app, start) {
                    try checkVersion(of: device, with: name)
                    try reject(writers(of: name, on: device, start), of: name, on: device, app)
                }
            }
            for device in devices {
                // Elsewhere the same path is another folder, unless the project runs there.
                let mayHaveProject = isNew(app) && [nil, device.name].contains(start.preferred)
                for path in start.paths(of: app) {
                    let found = writers(of: path, on: device, start).filter {
                        device.name == here || mayHaveProject && $0.project == app.project
                    }
                    try reject(found, of: path, on: device, app)
                }
                if mayHaveProject, !start.leavesAnonymousVolumes { try checkAnonymousVolumes(of: app, on: device) }
            }
        }
    }

    /// - Throws: ``InputError`` if no device has an external volume, as Docker Compose does.
    func checkExternalVolumes(of apps: [AppSpecification]) throws(InputError) {
        let unknown = unrecorded(of: apps)
        for app in apps {
            for name in app.externalVolumes where unknown.contains(name) && users(of: name).isEmpty {
                guard !devices.contains(where: { $0.hasCurrent(name) }) else { continue }
                let silent = devices.compactMap { device in device.problem.map { ". \(device.name) \($0)" } }
                throw InputError(
                    "no device has the external volume \(name) of \(app.name)",
                    "check its name, or run `docker volume create \(name)` on one" + silent.joined())
            }
        }
    }

    /// Whether the cluster neither has the app nor has data of it.
    fileprivate func isNew(_ app: AppSpecification) -> Bool {
        !apps.contains { $0.name == app.name } && !records.contains { ($0.apps + $0.formerApps).contains(app.name) }
    }

    /// The devices on which this name stands for the files that the app will get.
    private func places(of name: DataName, for app: AppSpecification, _ start: PlannedStart) -> [Device] {
        if app.volumes.contains(where: { $0.kind == .remote && $0.source == name.name }) { return devices }
        let mounting = devices.filter { name.kind == .folder && $0.facts?.networkSource(of: name.name) != nil }
        guard mounting.isEmpty else { return mounting }
        if let home = device(home(of: name)), home.carries(name) || home.mayRun(app) { return [home] }
        let holder = try? holder(of: name, for: start.apps, preferred: start.preferred)
        return (holder ?? device(start.preferred)).map { [$0] } ?? devices.filter { $0.mayRun(app) }
    }

    private func writers(of name: DataName, on device: Device, _ start: PlannedStart) -> [OtherWriter] {
        (device.inventory?.writers ?? []).filter { writer in
            let isAdopted = device.name == here && writer.project != nil && writer.project == start.adoptedProject
            return writer.state != .stopped && writer.data.contains(name) && !isAdopted
        }
    }

    private func reject(_ writers: [OtherWriter], of name: DataName, on device: Device, _ app: AppSpecification)
        throws(InputError)
    {
        guard let writer = writers.first else { return }
        let (problem, remedy) = writer.conflict(over: name, on: device.name, project: app.project)
        throw InputError("\(app.name) is not started, because \(Table.printable(problem))", Table.printable(remedy))
    }

    /// Version 0.4 neither tells of other writers, nor looks for them before a start.
    private func checkVersion(of device: Device, with name: DataName) throws(InputError) {
        guard let inventory = device.inventory, inventory.writers == nil, record(name) == nil, device.hasFiles(name)
        else { return }
        throw InputError(
            "\(device.name) has \(name), and its version of Poise can't tell whether a container writes to that",
            "upgrade \(device.name) first")
    }

    private func checkAnonymousVolumes(of app: AppSpecification, on device: Device) throws(InputError) {
        let name = DataName(kind: .image, name: app.name)
        guard let writer = device.inventory?.writers?.first(where: { $0.data.contains(name) }) else { return }
        throw InputError(
            "\(app.name) would start without the anonymous volumes of the container "
                + "\(Table.printable(writer.container)) on \(device.name)",
            "run `poise adopt \(app.project ?? "")` there, which takes them along. To start without them, add "
                + "--start-empty")
    }
}

extension SiteData.Device {
    /// Whether it has this data, even without files, and no move has left it behind.
    func hasCurrent(_ name: DataName) -> Bool { parts(of: name).contains { $0.isStale != true } }
}

extension ComposeFile.Content {
    /// A device that is cut off must not go on writing to a NAS that another one writes to by then. Only the devices
    /// know which paths lead to one.
    mutating func freezeWriters(ofNetworkFoldersIn facts: [Facts]) {
        for (index, app) in apps.enumerated() where !appsWithIsolationLabel.contains(app.name) {
            let written = app.data.filter { $0.kind == .folder && !app.onlyReads($0) }
            if written.contains(where: { name in facts.contains { $0.networkSource(of: name.name) != nil } }) {
                apps[index].isolated = .freeze
            }
        }
    }
}
