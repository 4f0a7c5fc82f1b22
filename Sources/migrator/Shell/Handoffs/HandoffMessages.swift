import Contracts
import MigratorCore

/// The response of `POST /handoffs`.
struct OfferReply: Codable, Sendable {
    /// How many of the image's layers, from the lowest, the target has; nil if it has the whole image.
    var knownLayers: Int?
}

/// The body of `POST /handoffs/{app}/{incarnation}/container`.
struct ContainerRequest: Codable, Sendable {
    var from: NodeID
    var image: ImageIdentity
    /// Where the app's container has volumes without a name. It may have more than its image asks for.
    var imageVolumes: [String]
}

/// The body of `POST /handoffs/{app}/{incarnation}/restore`.
struct RestoreRequest: Codable, Sendable {
    var from: NodeID
    var parts: [PartDigest]
    /// Milliseconds that are left of the move.
    var remaining: Int64
    /// Whether the reply comes when the app runs. Otherwise it comes as soon as the target keeps packets for the app.
    var waits: Bool
    /// Milliseconds for which the app has stood still.
    var paused: Int64?
    /// The parts of the apps that move with it, by app.
    var others: [String: [PartDigest]]?
    /// By app: why one that uses the network of another comes without its memory.
    var restarts: [String: String]?
    /// By app: its synchronous standby on a third device, if that has exactly the files that were sent.
    var standbys: [String: NodeID]?
    /// Whether the answer is a ``RestoreReply``. Otherwise it has no body.
    var wantsSteps: Bool
}

/// The answer to a ``RestoreRequest``.
struct RestoreReply: Codable, Sendable {
    /// Where the pause has gone at the target, as far as it is over.
    var steps: [PauseStep]
}
