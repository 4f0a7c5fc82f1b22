import Contracts
import MigratorCore

extension MigratorOperation {
    /// The other device of a handoff.
    var peer: NodeID? {
        switch self {
        case .prepare(let handoff, _, _), .checkpoint(let handoff), .ship(let handoff, _, _),
            .requestRestore(let handoff, _, _), .resume(let handoff, _):
            handoff.order.to
        case .restore(let handoff): handoff.from
        case .copy(_, _, let peer): peer.id
        case .start, .startFromCopy, .fetchImage, .startNewVersion, .switchVersion, .restart, .stop, .pause, .unpause,
            .setAside, .takeBack, .remove, .removeReplacedVolumes, .discard, .writeToDisk, .findWrites:
            nil
        }
    }
}
