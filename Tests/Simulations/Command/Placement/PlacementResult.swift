import PlacementSimulation

/// The result of one strategy on one site.
struct PlacementResult: Encodable {
    var nodes: Int
    var strategy: String
    /// nil unless several margins are compared.
    var margin: Int64?
    /// Of the first seed.
    var blocks: [SimulatedBlock] = []
    var events: [SimulatedEvent] = []
    /// Over all seeds.
    var summary = PlacementSummary()
}

/// Means over the blocks from 41 on: until then the site fills up. Of a run of at most 40 blocks, over all.
struct PlacementSummary: Codable {
    var blocks = 0
    /// Standard deviation of the nodes' load, in percent of a node.
    var deviation = 0.0
    var movesPerBlock = 0.0
    var returns = 0
    /// Nodes whose apps need more than the whole node, summed over blocks.
    var overloaded = 0
    var pending = 0.0
    var running = 0.0

    mutating func add(_ row: SimulatedBlock, of total: Int) {
        guard row.block > 40 || total <= 40 else { return }
        blocks += 1
        deviation += (Double(row.stdPpm) / 10_000 - deviation) / Double(blocks)
        movesPerBlock += (Double(row.moves) - movesPerBlock) / Double(blocks)
        pending += (Double(row.pending) - pending) / Double(blocks)
        running += (Double(row.running) - running) / Double(blocks)
        returns += row.returns
        overloaded += row.overloaded
    }
}
