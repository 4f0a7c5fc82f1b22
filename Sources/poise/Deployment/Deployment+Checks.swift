import Compose
import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime

/// The refusals of `poise up`, found before anything is changed. `--dry-run` and `poise adopt` get the same.
extension Deployment {
    /// - Returns: what the devices have answered, if they were asked.
    func check(
        _ content: ComposeFile.Content, _ changes: ProjectChanges?, _ paths: PathDeployment?, _ client: OperatorClient
    ) async throws -> SiteData? {
        let unchanged = Set((changes?.names(.unchanged) ?? []) + content.kept.map(\.name))
        let running = Set(((try? await client.planner.apps()) ?? []).filter(\.phase.isRunning).map(\.name))
        let starting = (content.apps + content.kept).filter {
            !unchanged.contains($0.name) || !running.contains($0.name)
        }
        guard !starting.isEmpty else { return nil }
        let start = PlannedStart(
            apps: starting, projectPaths: paths?.writtenPaths ?? [:], preferred: options.on,
            adoptedProject: adopt && options.dryRun ? content.project : nil,
            leavesAnonymousVolumes: adopt || options.startEmpty || saved != nil)
        guard let site = try await DataClient(common, client).check(start) else { return nil }
        // A restore has decided on the data already.
        if !options.restore.onlyMissing {
            try site.checkExternalVolumes(of: starting)
            for name in site.unrecorded(of: starting) {
                _ = try site.holder(of: name, for: starting, preferred: options.on)
            }
        }
        guard !content.apps.isEmpty else { return site }
        let removed = (changes?.names(.surplus) ?? []) + (options.removeOrphans ? changes?.names(.notInFile) ?? [] : [])
        let submissions = content.apps.map {
            Submission(specification: $0, on: $0.options.global == nil ? options.on : nil)
        }
        try await client.planner.check(SubmissionCheck(submissions: submissions, removed: removed))
        return site
    }

    /// For a dry run: what a real one finds out only on its way.
    func checkLaterSteps(_ content: ComposeFile.Content, _ changes: ProjectChanges?, _ client: OperatorClient)
        async throws
    {
        if !options.restore.onlyMissing, !options.startEmpty {
            _ = try await SiteData.renamings(
                in: content, removesOrphans: options.removeOrphans, try DataClient(common, client))
        }
        if options.renewAnonVolumes, let changed = changes?.names(.changed) {
            let renewed = content.apps.filter { changed.contains($0.name) }
            _ = try await SiteData(client.planner).anonymousRecords(of: renewed, client.planner)
        }
        guard adopt, try await !client.planner.hasQuorum() else { return }
        throw InputError("too few devices answer, so the cluster can't start apps", "see `poise doctor`")
    }
}

extension AppPhase {
    /// Whether a device has confirmed that the app runs.
    var isRunning: Bool { self == .running || self == .moving }
}
