import ArgumentParser

/// `simulate placement`, which `poise simulate` runs too.
struct PlacementCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "placement",
        abstract: "Compare placement strategies on a simulated site, without any device.",
        discussion: """
            Simulates a site of equal nodes, block by block, with the strategies of real sites. Apps come and go; they are \
            admitted until nine tenths of all nodes are in use. Apps are drawn from --seed, or come from a file (--trace).

            A trace is a CSV file: the header block,demand_ppm,duration_blocks, then a line for each app, sorted by block. \
            docs/internals/placement.md explains all columns of the results.
            """)

    @OptionGroup var options: PlacementOptions

    func validate() throws { try options.check() }

    func run() throws {
        let plot = try options.plot.map { try TextFile($0, "--plot") }
        let results = try PlacementRun(options).results()
        try plot?.write(PlacementPlot(results, blocks: options.blocks).svg)
        try plot?.close()
        try PlacementReport(options, results).write()
    }
}
