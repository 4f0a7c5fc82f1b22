import Contracts

/// What depends on the site that gets the apps.
extension ComposeFile.Content {
    /// The global services, each as one app without a device.
    package var globalServices: [AppSpecification] { apps.filter { $0.options.global?.device == "" } }

    /// Replaces a global service by one app for each of these devices. Apps that depend on it wait for those on the `present` ones.
    package mutating func spread(_ service: AppSpecification, over devices: [String], present: Set<String>) {
        guard let place = apps.firstIndex(where: { $0.name == service.name }) else { return }
        let instances = devices.compactMap(apps[place].instance)
        apps.replaceSubrange(place...place, with: instances)
        let awaited = instances.filter { present.contains($0.options.global?.device ?? "") }
        for index in apps.indices {
            apps[index].dependencies = apps[index].dependencies.flatMap { dependency in
                dependency.app == service.name ? dependency.on(awaited.map(\.name)) : [dependency]
            }
        }
    }

    /// For a site below format 5.
    package mutating func keepToFourthFormat() {
        for (index, app) in apps.enumerated() {
            let keys = [
                app.options.requests == ResourceRequests() ? nil : "reservations, `cpu_shares` and `oom_score_adj`",
                app.options.replicaRules == ReplicaRules() ? nil : "`max_replicas_per_node` and `update_config`",
                app.localAddresses.count < 2 ? nil : "a second `macvlan` network",
            ]
            for key in keys.compactMap(\.self) {
                warnings.append(
                    "service `\(app.service)`: the cluster can't follow \(key) "
                        + "yet: install the new version of Poise on all devices, and run `poise up` again")
            }
            apps[index].options.requests = ResourceRequests()
            apps[index].options.replicaRules = ReplicaRules()
            apps[index].options.insistsOnLiveMoves = nil
            apps[index].localAddresses = app.localAddresses.prefix(1).map(\.withoutParent)
        }
    }

    /// For a site below format 6, which could only publish such a port at all addresses.
    package mutating func leaveOutPortsWithAddress() {
        for (index, app) in apps.enumerated() {
            guard let port = app.ports.first(where: { $0.address != nil }) else { continue }
            apps[index].ports.removeAll { $0.address != nil }
            warnings.append(
                "service `\(app.service)`: ports for one address, such as \(port.publishedPort), are not published "
                    + "yet: install the new version of Poise on all devices, and run `poise up` again")
        }
    }

    /// For a site below format 4, whose apps all reach each other.
    package mutating func keepToThirdFormat() {
        for (index, app) in apps.enumerated() {
            apps[index].options.networks = nil
            guard app.webNames.count > 1, let first = app.webName else { continue }
            apps[index].labels[WebName.label] = "\(first)"
            warnings.append(
                "service `\(app.service)` gets only its first name: install the new version of Poise on all devices, and run `poise up` again"
            )
        }
    }

    /// What a site does with the file's networks that Docker would not.
    ///
    /// - Parameter others: the apps that the site has.
    package func networkWarnings(isIsolated: Bool, beside others: [AppSpecification]) -> [String] {
        let own = apps.filter { $0.options.networks != nil && $0.localAddress == nil }
        guard isIsolated else {
            let advice =
                "`networks` doesn't keep apps apart in this cluster, and apps of other projects are reached as "
                + "SERVICE.PROJECT: `poise configure --isolation on` changes both"
            let members = apps.filter { $0.network == .site && $0.networkOwner == nil && $0.localAddress == nil }
            let isDivided = Set(members.map { $0.networks.joined.map(\.name) }).count > 1
            let isSpecial = own.flatMap(\.networks.joined).contains {
                $0.isInternal || externalNetworks.contains($0.name)
            }
            return isDivided || isSpecial ? [advice] : []
        }
        let foreign = others.filter { $0.project != project }.flatMap(\.networks.joined).map(\.name)
        let joined = own.flatMap(\.networks.joined).map(\.name)
        let lonely = externalNetworks.intersection(joined).subtracting(foreign).sorted().map {
            "no other project is in the external network `\($0.prefix(80))` yet: check its name, or start that project"
        }
        let closed = own.filter { !$0.ports.isEmpty && $0.networks.joined.allSatisfy(\.isInternal) }.map {
            "the ports of `\($0.service)` are not published, because all its networks are `internal`: add another one"
        }
        return lonely + closed
    }

    /// For a site below format 3, which has devices with an older version. The apps become what that version made of the file.
    package mutating func keepToOlderSite() {
        let remedy = "install the new version of Poise on all devices, and run `poise up` again"
        for index in apps.indices {
            let app = apps[index]
            let keys = [
                app.options.logging.map { _ in "`logging`" },
                app.options.restartLimits.map { _ in
                    app.runsOnce ? "`restart: no` after a reboot" : "the limits of restarts"
                },
                app.healthCheck?.test.isEmpty == true ? "a `healthcheck` without a `test`" : nil,
                app.dependencies.contains { $0.isOptional ?? $0.restarts ?? false }
                    ? "`required` and `restart` of `depends_on`" : nil,
                app.webName.map { _ in "`poise.web`" }, app.localAddress.map { _ in "`macvlan`" },
                app.schedule.map { _ in "`poise.schedule`" },
                app.updatesItself ? "`poise.update: nightly`" : nil,
            ]
            for key in keys.compactMap(\.self) {
                warnings.append("service `\(app.service)`: the cluster can't follow \(key) yet: \(remedy)")
            }
            (apps[index].options.logging, apps[index].options.restartLimits) = (nil, nil)
            for label in [
                WebName.label, LocalAddress.label, AppSpecification.dockerLabel, AppSpecification.scheduleLabel,
                AppSpecification.imageLabel,
            ] {
                apps[index].labels[label] = nil
            }
            if let path = app.dockerViewPath {
                apps[index].volumes.append(
                    VolumeMount(kind: .bind, source: "/var/run/docker.sock", target: path, readOnly: true))
            }
            if app.healthCheck?.test.isEmpty == true { apps[index].healthCheck = nil }
            apps[index].dependencies = app.dependencies.map { AppDependency(app: $0.app, condition: $0.condition) }
            let sharers = apps.filter { $0.name != app.name && !$0.volumeNames.isDisjoint(with: app.volumeNames) }
            guard !sharers.isEmpty else { continue }
            // Such a site doesn't know where a volume is, only where an app is.
            if app.move != .never {
                warnings.append("service `\(app.service)` shares a volume, so it can't move yet: \(remedy)")
            }
            apps[index].move = .never
            let place = app.dependencies.firstIndex { $0.condition == .sameNode } ?? app.dependencies.endIndex
            let known = app.dependencies[place...].dropLast(app.networkOwner == nil ? 0 : 1)
            let added = sharers.map { AppDependency(app: $0.name, condition: .sameNode) }.filter { !known.contains($0) }
            apps[index].dependencies.insert(contentsOf: added, at: place)
        }
        // There, apps with one network move one after the other, so none can take its connections along.
        for owner in Set(apps.compactMap(\.networkOwner)) {
            let group = apps.indices.filter { apps[$0].name == owner || apps[$0].networkOwner == owner }
            let staysHere = group.contains { apps[$0].move == .never }
            for index in group { apps[index].move = staysHere ? .never : .cold }
        }
    }
}

extension AppDependency {
    /// The same for each app of a service.
    func on(_ apps: [String]) -> [AppDependency] {
        apps.map { app in
            var dependency = self
            dependency.app = app
            return dependency
        }
    }
}

extension AppSpecification {
    fileprivate var volumeNames: Set<String> { Set(volumes.filter { $0.kind == .volume }.map(\.source)) }
}
