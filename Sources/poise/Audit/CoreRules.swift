import Contracts
import PlannerCore
import PlannerDocuments
import PlannerStorage
import Runtime

/// The rules of planner's core that commands apply themselves. This module is the only part of `poise` that imports
/// the core, so a change there recompiles little.
package enum CoreRules {
    /// Why a device can't run an app, a sentence that begins with "it" or "its"; nil if it can.
    package static func refusal(of app: AppSpecification, by device: String, _ facts: Facts) -> String? {
        app.refusal(by: device, facts)
    }

    /// Replays the chain in planner's state directory up to a block.
    ///
    /// - Parameter choose: gets the names of the apps after that block, and returns the one to explain.
    /// - Returns: nil if there was no such app.
    package static func explanation(after height: UInt64, in directory: String, choose: ([String]) throws -> String?)
        throws -> Explanation?
    {
        guard let chain = try ChainReplay.chain(upTo: height, try ChainReader(directory: directory)) else {
            throw InputError(
                "the state after block \(height) can't be computed here",
                "choose a block that this node still has: `poise chain show` lists the newest")
        }
        return try choose(chain.state.appStatuses.map(\.name)).flatMap(chain.state.explanation(of:))
    }
}

extension StateOptions {
    /// The directory that a command reads. It is not created.
    package func existingDirectory(_ common: CommonOptions) throws -> String {
        try common.settings().string("state", flag: stateDirectory, default: "/var/lib/poise")
    }
}
