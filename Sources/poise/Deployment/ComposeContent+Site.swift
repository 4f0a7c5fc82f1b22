import Compose
import Contracts
import Identity
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

extension ComposeFile.Content {
    /// The apps as this site can run them: those of global services for its devices, and none with what its format
    /// lacks.
    ///
    /// - Parameters:
    ///   - timeout: seconds to wait for a site that is not founded yet.
    ///   - isFile: whether the apps are from a Compose file. Those of a backup keep the socket of Docker that they had.
    func fitted(to planner: SiteClient, timeout: Int, isFile: Bool) async throws -> Self {
        var content = self
        let nodes = try await Self.nodes(planner, timeout: timeout)
        if nodes.contains(where: { $0.siteFormat < SiteFormat.Feature.portAddresses.format }) {
            content.leaveOutPortsWithAddress()
        }
        if isFile, apps.contains(where: { $0.options.networks != nil }) {
            // A site that has just been founded has no placement yet.
            let others = (try? await planner.placement())?.apps.map(\.specification) ?? []
            let isIsolated = try await planner.head().parameters.isolation == true
            content.warnings += networkWarnings(isIsolated: isIsolated, beside: others)
        }
        let present = Set(nodes.filter(\.present).map(\.name))
        for service in globalServices {
            let existing = Set(try await planner.apps().map(\.name))
            let fit: [String] = try await planner.nodes(for: service.withDockerView ?? service)
            // The others get their app when they are back.
            let devices = fit.filter { present.contains($0) || existing.contains(service.instance(on: $0)?.name ?? "") }
            guard !devices.isEmpty else {
                throw InputError(
                    "no device that is present may run the global service `\(service.service)`",
                    "compare its constraints and paths with POISE_LABELS and POISE_PATHS of the devices, "
                        + "and plug in its hardware"
                )
            }
            // Constraints leave devices out on purpose.
            var bare = AppSpecification(name: service.name, image: service.image)
            bare.constraints = service.constraints
            let meant = bare.constraints.isEmpty ? nodes.map(\.name) : try await planner.nodes(for: bare)
            let others = meant.filter { !devices.contains($0) }.sorted()
            if !others.isEmpty {
                content.warnings.append(
                    "the global service `\(service.service)` doesn't run on "
                        + "\(others.joined(separator: ", ")): a device gets it as "
                        + "soon as it is present and its settings allow it"
                        + (service.devices.isEmpty ? "" : ", and it has the hardware"))
            }
            content.spread(service, over: devices, present: present)
        }
        if isFile { try await content.chooseDockerSockets(planner) }
        return content
    }

    /// Hides from witnesses what they don't need. The proxy has no secret there, and planner reads its environment.
    ///
    /// An unchanged app that version 0.4 has stored stays as it is, because any difference would replace its container.
    mutating func seal(with secret: SiteSecret, _ planner: SiteClient, timeout: Int) async throws {
        let nodes = try await Self.nodes(planner, timeout: timeout)
        let canSeal = nodes.contains { $0.siteFormat >= SiteFormat.Feature.sealedSettings.format }
        let commit = AppSpecification.commitLabel
        let newLabels = [AppSpecification.anonymousVolumesLabel, AppSpecification.containerNameLabel]
        for (index, app) in apps.enumerated() where app.name != WebProxy.name {
            var present = try await planner.specification(of: app.name)
            present?.labels[commit] = app.labels[commit]
            var asStored = app
            for label in newLabels where present?.labels[label] == nil { asStored.labels[label] = nil }
            if present?.hasSameContainer(as: asStored) == true {
                apps[index] = asStored
            } else if canSeal {
                apps[index] = secret.seal(app)
            }
        }
    }

    /// What works in another way than with Docker Compose for these new apps. They must not be encrypted.
    func notes(onNew names: [String]) -> [String] {
        let added = apps.filter { names.contains($0.name) }
        let undeclared = added.filter(\.updatesItself).flatMap { app in
            let used = apps.filter { other in
                other.name != app.name && !other.data.isEmpty && app.mentions(host: other.service)
                    && !app.dependencies.contains { $0.app == other.name }
            }
            return used.map {
                "note: if \(app.name) uses \($0.service), name that in `depends_on`. Only then can "
                    + "`poise rollback --deps` bring its data back"
            }
        }
        return undeclared
    }

    private mutating func chooseDockerSockets(_ planner: SiteClient) async throws {
        for (index, app) in apps.enumerated() where app.withDockerView != nil {
            var earlier = try await planner.specification(of: app.name)
            if earlier == nil, let first = apps.first(where: { $0.service == app.replicatedService }) {
                earlier = try await planner.specification(of: first.name)
            }
            let devices: [String] = try await planner.nodes(for: app)
            chooseDockerSocket(at: index, earlier: earlier, isAllowed: !devices.isEmpty)
        }
    }

    /// Waits until the site is founded.
    @discardableResult
    static func nodes(_ planner: SiteClient, timeout: Int) async throws -> [NodeStatus] {
        var unfounded = 0
        while true {
            do { return try await planner.nodes() } catch let problem as Problem
                where problem.status == 503 && unfounded < timeout
            {
                if unfounded == 0 { Console.show("waiting: \(problem.detail)") }
                unfounded += 1
            }
            try await Task.sleep(for: .seconds(1))
        }
    }
}
