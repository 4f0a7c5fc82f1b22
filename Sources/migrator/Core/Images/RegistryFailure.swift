public import Contracts

/// The newest image of a name is wanted, and its registry has not sent one.
public struct RegistryFailure: Sendable {
    /// Whether the registry has answered that it has no such image.
    var isUnknownThere: Bool
    /// Docker's containerd image store gives each image a registry's digest, also one that was built here.
    var hasContainerdStore: Bool
    /// The images of the site's apps under this name.
    var used: [ImageDigests]

    public init(isUnknownThere: Bool, hasContainerdStore: Bool, used: [ImageDigests]) {
        (self.isUnknownThere, self.hasContainerdStore, self.used) = (isUnknownThere, hasContainerdStore, used)
    }

    /// Whether an image that a device has counts as the newest all the same, because somebody has built it and no registry has it.
    ///
    /// - Parameter isBrought: whether Poise has brought the image to this device, and not its owner.
    public func accepts(_ image: ImageDigests, isBrought: Bool) -> Bool {
        let same = used.filter { $0.content == image.content }
        // An image that came from another device has lost its registry's digest. The site still knows it.
        if ([image] + same).allSatisfy({ $0.registry == nil }) { return true }
        return hasContainerdStore && (isUnknownThere || same.isEmpty && !isBrought)
    }
}
