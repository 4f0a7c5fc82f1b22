import ArgumentParser

@main
struct SimulateMain: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "simulate",
        abstract: "Simulate elections, chains, placements and whole sites of Poise.",
        discussion: "The same seed always gives the same history, so every failure can be repeated.",
        subcommands: [
            ElectionsCommand.self, SiteCommand.self, HandoffsCommand.self, MutantsCommand.self, SiteMutantsCommand.self,
            FiguresCommand.self, ChainFiguresCommand.self, IdleFiguresCommand.self, TranscriptsCommand.self,
            PlacementCommand.self, BalanceCommand.self, SnapshotsCommand.self,
            SampleChainCommand.self,
            WriteBlocksCommand.self,
        ])
}
