import Contracts

extension SiteState {
    /// Why the apps of a silent node wait for it, though they could go on from older copies; nil if they don't.
    func reasonToWait(for node: NodeID) -> String? { nil }
}
