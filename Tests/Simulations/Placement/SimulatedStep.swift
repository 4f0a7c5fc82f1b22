/// One line of a simulation's plan.
package struct SimulatedStep: Codable, Sendable, Equatable {
    package enum Kind: String, Codable, Sendable {
        case place, move
        /// A move to the node that the app last moved away from.
        case `return`
    }

    package var block: Int
    package var kind: Kind
    package var app: Int
    /// nil for a placement.
    package var from: Int?
    package var to: Int

    package static let header = "block,kind,app,from,to"

    package var line: String { "\(block),\(kind.rawValue),\(app),\(from.map { "\($0)" } ?? ""),\(to)" }
}
