import ArgumentParser
import Contracts
import PlannerAPI
import PlannerCore
import Runtime

struct RollbackCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rollback",
        abstract: "Go back to the version before an app's last update, with its data of that moment.",
        discussion: """
            It works for seven days after the update. The present version and its data are kept in turn, so a second rollback undoes \
            the first. The next `poise up` brings what the Compose file says.
            """)

    @Argument var app: String
    @Flag(help: "Go on with the present data. The earlier version may not be able to read it.") var keepData = false
    @Flag(name: .shortAndLong, help: "Don't ask.") var yes = false
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions

    func run() async throws {
        let client = try OperatorClient(operatorOptions, common)
        let status = try await client.planner.app(named: app)
        guard
            let previous = try await client.planner.care().previous.first(where: {
                $0.specification.name == status.name
            })
        else {
            throw InputError(
                "\(status.name) was not updated in the last seven days",
                "for older data, use `poise restore \(status.name) --at TIME`")
        }
        let present = try await client.planner.specification(of: status.name)
        let keeps = keepData || present?.keepsEarlierData == false
        var losers = keeps ? [] : try await usersOfEarlierData(previous, try DataClient(common, client))
        if !keeps, losers.isEmpty, previous.specification.files.contains(where: \.isChangeable) {
            losers = [status.name]
        }
        let withData = !losers.isEmpty
        guard
            !withData || yes
                || Console.confirms(
                    "\(losers.joined(separator: " and ")) will start anew, without what was written since the update. That is set aside. Continue?"
                )
        else {
            throw InputError("nothing was changed", "answer yes, or add --yes")
        }
        if withData, status.phase == .running, status.node != previous.node {
            Console.show("its earlier data is on \(previous.node), so it moves there first")
            var move = try MoveCommand.parse([status.name, previous.node])
            try await move.run()
        }
        try await client.send(.care(.rollBack(app: status.name, withData: withData)), for: try await client.head())
        var progress = SubmissionProgress(client, timeout: .seconds(600))
        guard try await progress.wait(for: [status.name]),
            try await client.planner.specification(of: status.name) == previous.specification
        else { throw ExitCode.failure }
        print("\(status.name) runs in its earlier version\(withData ? ", with its earlier data" : "")")
    }

    /// - Returns: the apps that have the data which the app writes.
    /// - Throws: ``InputError`` if the earlier state was not kept.
    private func usersOfEarlierData(_ previous: CareStatus.Previous, _ client: DataClient) async throws -> [String] {
        let (site, app) = (try await SiteData.whole(client), previous.specification)
        let excluded = app.volumes.filter { app.excludedPaths.contains($0.target) }.compactMap(DataName.init)
        let written = site.records.filter { record in
            record.apps.contains(app.name) && record.networkSource == nil && !excluded.contains(record.name)
                && (record.name.kind == .image || app.data.contains(record.name) && !app.onlyReads(record.name))
        }
        let kept =
            site.device(previous.node)?.stored.filter {
                $0.app == app.name && $0.part.aside == "updated-\(previous.incarnation)"
            } ?? []
        for state in kept where state.changedAt ?? 0 > state.setAsideAt ?? .max {
            Console.show(
                "warning: media files in \(state.part.name) were changed in place since the update, and won't go back. "
                    + "After the rollback, `poise doctor` on \(previous.node) names them")
        }
        guard let missing = written.first(where: { record in !kept.contains { $0.part.name.contains(record.name) } })
        else { return Set(written.flatMap(\.apps)).sorted() }
        let cause =
            site.device(previous.node)?.problem
            ?? "could not copy it or has needed its room, as its migrator's log says"
        throw InputError(
            "the earlier state of \(missing.name) is not there: \(previous.node) \(cause)",
            "add --keep-data, and then bring older data back with `poise restore \(app.name) --at TIME`")
    }
}
