import Contracts
import MigratorCore
import Runtime

/// Lets what earlier versions of apps have left give way on a disk that runs full: their containers, and then their
/// images, the oldest first.
actor OldVersions: CopyKeeper {
    /// Milliseconds for which an answer of Docker is used again.
    private static let listLife: Int64 = 2_000
    /// Milliseconds for which an image is safe after it was first seen. Its app may be about to be submitted.
    private static let grace: Int64 = 600_000

    private let containers: ContainerOperations
    private let placements: PlacementReader
    private let planner: PlannerClient
    private var listed: (copies: [KeptCopy], time: Int64)?
    private var firstSeen: [String: Int64] = [:]

    private var docker: DockerClient { containers.docker }
    private var images: ImageProvider { containers.images }

    init(containers: ContainerOperations, placements: PlacementReader, planner: PlannerClient) {
        (self.containers, self.placements, self.planner) = (containers, placements, planner)
    }

    func keptCopies() async -> [KeptCopy] {
        let place = LayerDisk.containerd?.place ?? containers.data.dockerRoot
        guard (try? DiskRoom.space(at: place))?.displaces(.replacedContainer) == true else { return [] }
        let now = MonotonicClock.nowMilliseconds()
        if let listed, now - listed.time < Self.listLife { return listed.copies }
        let replaced = (try? await replacedContainers()) ?? []
        let copies =
            replaced.map {
                KeptCopy(kind: .replacedContainer, name: $0.name, place: place, rank: $0.Created ?? 0)
            } + ((try? await oldImages(at: place, now)) ?? [])
        listed = (copies, now)
        return copies
    }

    func giveUp(_ copy: KeptCopy) async throws {
        listed = nil
        if copy.kind == .replacedContainer {
            guard let found = try await replacedContainers().first(where: { $0.name == copy.name }),
                let container = AppContainer(found)
            else { return }
            _ = try await containers.remove(container.app, [container.id], gracefully: false, volumes: false)
        } else if let image = try await images.cleaner.ownImages().first(where: { $0.Id == copy.name }) {
            for name in image.names.isEmpty ? [image.Id] : image.names {
                guard try await images.cleaner.remove(name) else { throw DataFolders.refusal("a container has it") }
            }
            // BuildKit's cache has the layers of a build, too.
            _ = try? await docker.call("POST", "/build/prune", timeout: .seconds(300))
        }
    }

    /// Docker Compose would have deleted these. A container that a failover has left has the same version as its
    /// successor, and may have the only copy of some files.
    private func replacedContainers() async throws -> [DockerContainerSummary] {
        let placement = try await placements.current()
        let labels = [ContainerNames.appLabel, "\(ContainerNames.siteLabel)=\(containers.site)"]
        let all = try await docker.containers(labels: labels).compactMap { found in
            AppContainer(found).map { (found, $0) }
        }
        let settled = all.filter { _, own in
            let isCurrent = placement.apps.contains {
                own.matches(AppIncarnation(app: $0.specification.name, incarnation: $0.incarnation)) && $0.running
            }
            return isCurrent
                || placement.kept?.contains { $0.app == own.app && $0.incarnation == own.incarnation } == true
        }
        return all.filter { found, own in
            own.isSetAside && !own.isAlive
                && settled.contains { other, current in
                    current.app == own.app && current.id != own.id
                        && other.Labels[ContainerNames.versionLabel] != found.Labels[ContainerNames.versionLabel]
                }
        }.map(\.0)
    }

    private func oldImages(at place: String, _ now: Int64) async throws -> [KeptCopy] {
        let own = try await images.cleaner.ownImages()
        firstSeen = Dictionary(uniqueKeysWithValues: own.map { ($0.Id, firstSeen[$0.Id] ?? now) })
        var current: Set<String> = []
        for name in try await planner.appNames() {
            current.formUnion(try await ids(of: try await planner.specification(of: name).neededImages))
        }
        let resting = try await placements.current().resting ?? []
        current.formUnion(try await ids(of: resting.flatMap(\.specification.neededImages)))
        let earlier = try await ids(of: try await planner.images())
        return own.compactMap { image in
            let isNew = !image.names.isEmpty && now - (firstSeen[image.Id] ?? now) < Self.grace
            guard !current.contains(image.Id), earlier.contains(image.Id) || !isNew else { return nil }
            let kind: KeptCopy.Kind = earlier.contains(image.Id) ? .earlierImage : .unusedImage
            return KeptCopy(kind: kind, name: image.Id, place: place, rank: image.Created ?? 0)
        }
    }

    private func ids(of needed: [NeededImage]) async throws -> Set<String> {
        var ids: Set<String> = []
        for image in needed { if let id = try await images.id(of: image) { ids.insert(id) } }
        return ids
    }
}
