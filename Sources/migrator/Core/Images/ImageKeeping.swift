import Contracts
import Identity

/// What a device tells others about its archives of images: the response to `GET /images/archives`. Both lists have values of
/// ``Contracts/NeededImage/key``.
public struct ArchiveReport: Codable, Hashable, Sendable {
    public var kept: Set<String>
    /// Images that it has tried in vain to get or to store.
    public var declined: Set<String>
    /// If not, it takes no more, and gives up those that another device has.
    public var hasRoom: Bool

    public init(kept: Set<String> = [], declined: Set<String> = [], hasRoom: Bool = true) {
        self.kept = kept
        self.declined = declined
        self.hasRoom = hasRoom
    }

    fileprivate func accepts(_ key: String) -> Bool { hasRoom && (kept.contains(key) || !declined.contains(key)) }
}

extension NeededImage {
    /// The name of its archive, the same on all devices.
    public var key: String {
        let content = digests?.content ?? Digest(of: Array(name.utf8), domain: "poise/image-name/1")
        let whole = digests?.volumes.map { Digest(of: content.bytes + $0.bytes, domain: "poise/image-key/1") }
        return Hex.encode((whole ?? content).bytes)
    }

    /// The device that alone has apps with this image. An archive there is lost together with them.
    var home: NodeID? { nodes.count == 1 ? nodes[0] : nil }
}

/// Decides which device keeps an archive of an image. All devices put themselves in the same order for each image, and the first one
/// that answers and has room keeps it. The order stays the same when others join or leave (rendezvous hashing).
public enum ImageKeeping: Equatable, Sendable {
    /// The decision needs the report of this device.
    case ask(NodeID)
    /// This device is the keeper. `isAlone` if it runs the app itself, and others have answered that they can't keep the image.
    case keep(isAlone: Bool)
    /// An archive that is here stays, but none is made: the keeper has none yet, or the app runs here.
    case leave
    /// The keeper has an archive, so one that is here may go.
    case spare

    /// - Parameter reports: of this device, and of those that were asked; nil for one that doesn't answer.
    public init(_ image: NeededImage, here: NodeID, nodes: [NodeID], reports: [NodeID: ArchiveReport?]) {
        let key = image.key
        var hasRefusals = false
        for node in Self.order(of: nodes, for: image) {
            guard let answer = reports[node] else {
                self = .ask(node)
                return
            }
            guard let report = answer else { continue }
            if report.accepts(key) {
                // Otherwise an app that moves back and forth would have its image written again each time.
                let stays = image.home == here && reports[here]??.hasRoom == true
                let isSpare =
                    report.kept.contains(key) && !stays && (node != image.home || reports[here]??.hasRoom == false)
                self = node == here ? .keep(isAlone: hasRefusals && image.home == here) : isSpare ? .spare : .leave
                return
            }
            hasRefusals = hasRefusals || node != here
        }
        self = image.home == here && hasRefusals ? .keep(isAlone: true) : .leave
    }

    /// The device with the app comes last.
    static func order(of nodes: [NodeID], for image: NeededImage) -> [NodeID] {
        let key = Array(image.key.utf8)
        let ranked = nodes.map { (node: $0, rank: Digest(of: key + $0.bytes, domain: "poise/image-keeper/1")) }
            .sorted { $0.rank < $1.rank }.map(\.node)
        return ranked.filter { $0 != image.home } + ranked.filter { $0 == image.home }
    }
}
