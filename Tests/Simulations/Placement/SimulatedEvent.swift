/// A failure or a join, and how long the site took to settle.
///
/// It has settled when the standard deviation is not above its highest value of the twenty blocks before, and every app that
/// lost its node has another one.
package struct SimulatedEvent: Codable, Sendable, Equatable {
    package var block: Int
    package var description: String
    /// The highest standard deviation of the twenty blocks before, ppm.
    package var previousDeviation: Int
    /// Blocks until settled, that of the event included; nil while it isn't.
    package var blocksUntilSettled: Int?

    mutating func update(_ row: SimulatedBlock, hasDisplacedApps: Bool) {
        guard blocksUntilSettled == nil, row.block >= block, row.stdPpm <= previousDeviation, !hasDisplacedApps else {
            return
        }
        blocksUntilSettled = row.block - block + 1
    }
}
