import Compose
import Contracts
import Identity
import PlannerAPI
import PlannerDocuments
import Runtime

/// Keeps a project's own files in the cluster, and lets `up` work in the folder that `poise checkout` makes of them.
extension Deployment {
    /// Each app that gets a new container gets the files of this moment. If none does, one that runs takes them, which
    /// restarts nothing. All others keep those that they were made from.
    func attachSource(to apps: inout [AppSpecification], _ secret: SiteSecret, _ planner: SiteClient) async throws {
        let statuses: [AppStatus] = try await planner.apps()
        let projects = Set(apps.map(\.project))
        let present = try await planner.specifications(of: statuses.filter { projects.contains($0.project) })
        func stored(_ app: AppSpecification) -> AppSpecification? { present.first { $0.name == app.name } }
        for index in apps.indices { apps[index].source = stored(apps[index])?.source }
        guard let project = selection?.delivered,
            try await planner.nodes().contains(where: { SiteFormat.supports(.projectSources, in: $0.siteFormat) })
        else { return }
        let newest = present.newestSource(of: project.facts.name)
        var source = secret.source(with: try await SourceFiles(of: project).archive(), number: newest?.number ?? 0)
        if source != newest { source.number += 1 }
        let own = apps.filter { $0.project == project.facts.name }
        var carriers = own.filter { stored($0)?.hasSameContainer(as: $0) != true }
        if carriers.isEmpty, source != newest {
            let running = statuses.filter { $0.phase == .running }.map(\.name)
            let steady = own.filter { app in
                own.allSatisfy { $0.familyName != app.familyName || running.contains($0.name) }
            }
            // The apps of a global service must stay alike.
            let smallest = steady.min { $0.encoded.count < $1.encoded.count }
            carriers = steady.filter { $0.familyName == smallest?.familyName }
        }
        for index in apps.indices where carriers.contains(apps[index]) {
            apps[index].source = source
            if (try? apps[index].validate()) == nil { apps[index].source = nil }
        }
        guard !carriers.isEmpty, !apps.contains(where: { $0.source == source }) else { return }
        Console.show(
            "warning: the Compose file and the files that it names are too large to be kept in the cluster, so "
                + "`poise checkout` can't give them back. Keep a copy of the folder")
    }

    /// A checkout has no code to build from. Its apps keep their images.
    func withoutCheckedOut(_ services: [String], of project: DeliveredProject) async throws -> [String] {
        let unbuildable = services.filter { service in
            project.facts.dockerfiles[service].flatMap(project.location).map(Files.exists) == false
        }
        guard !unbuildable.isEmpty else { return services }
        let planner = try SiteClient(common)
        let present = try await planner.specifications(of: try await planner.apps()).map(\.image)
        return services.filter { !unbuildable.contains($0) || !present.contains(project.facts.builtImages[$0] ?? "") }
    }
}

extension [AppSpecification] {
    func newestSource(of project: String) -> ProjectSource? {
        filter { $0.project == project }.compactMap(\.source).max { $0.number < $1.number }
    }
}
