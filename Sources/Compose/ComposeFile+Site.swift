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

    /// For a site without ``SiteFormat/Feature/portAddresses``, which could only publish such a port at all addresses.
    package mutating func leaveOutPortsWithAddress() {
        for (index, app) in apps.enumerated() {
            guard let port = app.ports.first(where: { $0.address != nil }) else { continue }
            apps[index].ports.removeAll { $0.address != nil }
            warnings.append(
                "service `\(app.service)`: ports for one address, such as \(port.publishedPort), are not published "
                    + "yet: install the new version of Poise on all devices, and run `poise up` again")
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
