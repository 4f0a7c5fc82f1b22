import Contracts
import MigratorCore
import Runtime
import Synchronization

/// Notices that a synchronous standby lacks an image of its app, as after `docker image prune`. It could not take over
/// then, so it confirms no round. The snapshot that follows brings the image.
final class StandbyImages: Sendable {
    private static let interval = Duration.seconds(5)

    private let images: ImageProvider
    private let placements: PlacementReader
    private let lacking = Mutex<Set<String>>([])
    /// The images that Docker had, as long as it has told of no change since. Nil while its events can't be heard.
    private let present = Mutex<(changes: Int, images: Set<NeededImage>)?>(nil)

    init(_ images: ImageProvider, _ placements: PlacementReader) {
        self.images = images
        self.placements = placements
    }

    func run() async throws {
        while true {
            try await waitForNextCheck(in: Self.interval)
            try? await update()
        }
    }

    /// So that a device at rest needn't ask Docker.
    func followDocker() async throws {
        var changes = 0
        func forget() {
            changes += 1
            present.withLock { [changes] in $0 = (changes, []) }
        }
        while true {
            if let events = try? await images.docker.imageEvents() {
                forget()
                // The stream ends with Docker.
                do { for try await _ in events { forget() } } catch {}
            }
            present.withLock { $0 = nil }
            try await Task.sleep(for: Self.interval)
        }
    }

    /// It asks Docker only if the image was missing.
    func check(_ app: String) async throws {
        guard lacking.withLock({ $0.contains(app) }) else { return }
        try await update()
        if lacking.withLock({ $0.contains(app) }) { throw Problem(409, "refused", "it lacks the app's image") }
    }

    private func update() async throws {
        let placement = try await placements.current()
        let known = present.withLock { $0 }
        var (found, had): (Set<String>, Set<NeededImage>) = ([], [])
        // Until a new version runs, a failover goes back to the earlier one.
        for placed in placement.apps where placed.running && placed.synchronousStandby?.node == placement.here {
            let needed = placed.specification.neededImages
            let isKnown = known?.images.isSuperset(of: needed) == true
            if try await isKnown ? true : images.hasImages(of: placed.specification) {
                had.formUnion(needed)
            } else {
                found.insert(placed.specification.name)
            }
        }
        lacking.withLock { [found] in $0 = found }
        present.withLock { [had] in if $0?.changes == known?.changes { $0?.images = had } }
    }
}
