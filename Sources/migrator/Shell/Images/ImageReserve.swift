import Contracts
import Identity
import Logging
import MigratorCore
import Runtime
import Transport

/// Sees to it that each image of the site's apps is on a second device before it is needed: in Docker, and as an archive that survives
/// a prune. ``ImageKeeping`` says on which device.
struct ImageReserve {
    // Milliseconds.
    private static let interval: Int64 = 20_000
    /// For how long a device that has an archive isn't asked again.
    private static let reportLife: Int64 = 300_000
    /// Until an archive that isn't needed is removed. An update that fails needs the earlier image again.
    private static let spareTime: Int64 = 3_600_000
    private static let retryDelays: (first: Int64, last: Int64) = (15_000, 3_600_000)

    private let provider: ImageProvider
    private var archives: ImageArchives { provider.archives }
    private let log = Logger(label: "images")

    private var reports: [NodeID: (report: ArchiveReport, time: Int64)] = [:]
    // By key.
    private var loaded: [String: String] = [:]
    private var retries: [String: (at: Int64, delay: Int64)] = [:]
    private var spareSince: [String: Int64] = [:]

    init(_ provider: ImageProvider) { self.provider = provider }

    /// Looks after the images whenever the placement has changed, and from time to time. It waits while an app moves.
    mutating func run(_ planner: PlannerClient, state: () async -> (placement: Placement?, isMoving: Bool)) async throws
    {
        var last: (height: UInt64, time: Int64)?
        while true {
            try await waitForNextCheck(in: .seconds(1))
            let now = MonotonicClock.nowMilliseconds()
            guard case (let placement?, let isMoving) = await state() else { continue }
            if let last, last.height == placement.height, now < last.time + Self.interval { continue }
            archives.site.withLock { $0.peers = placement.nodes.filter { $0.id != placement.here } }
            guard !isMoving else { continue }
            last = (placement.height, now)
            guard let images = try? await planner.images() else { continue }
            archives.site.withLock { $0.images = images }
            try await update(images, placement, now)
        }
    }

    private mutating func update(_ images: [NeededImage], _ placement: Placement, _ now: Int64) async throws {
        var answers: [NodeID: ArchiveReport?] = [:]
        var (wanted, ready, alone): (Set<String>, Set<String>, [String]) = ([], [], [])
        // An app goes on from its copy at once, so its image is in Docker there.
        let copied = placement.appsWithResting.filter { $0.copyNodes.contains(placement.here) }.map(\.specification)
        let copiedNames = Set(copied.map(\.image) + copied.compactMap(\.filesImage))
        for image in images {
            let key = image.key
            let keeping = await decide(image, placement, &answers, now)
            if keeping != .spare { wanted.insert(key) }
            if keeping == .keep(isAlone: true) { alone.append(image.name) }
            // Each start needs the app's files, and no container keeps their image from being pruned.
            let hasOwnFiles = image.isOfFiles && image.nodes.contains(placement.here)
            let isKeeper = keeping == .keep(isAlone: true) || keeping == .keep(isAlone: false) || hasOwnFiles
            guard isKeeper || copiedNames.contains(image.name) else { continue }
            ready.insert(key)
            if hasOwnFiles { wanted.insert(key) }
            guard retries[key]?.at ?? 0 <= now else { continue }
            do {
                // An update waits for the same download.
                for app in copied where app.isSynchronous && app.image == image.name && loaded[key] == nil {
                    try await provider.provideImages(forStandbyOf: app)
                }
                try await keep(image, asArchive: isKeeper)
                retries[key] = nil
            } catch let error where !(error is CancellationError) {
                var delay = RetryTime.delay(
                    after: retries[key]?.delay, first: Self.retryDelays.first, last: Self.retryDelays.last)
                // It would be sent in vain each time.
                if (error as? Problem)?.code == ImageProvider.otherImage.code { delay = 30 * 86_400_000 }
                retries[key] = (MonotonicClock.nowMilliseconds() + delay, delay)
                log.info("the image \(image.name) can't be kept here: \(error)")
            }
        }
        let keys = Set(images.map(\.key))
        retries = retries.filter { keys.contains($0.key) }
        loaded = loaded.filter { ready.contains($0.key) }
        let declined = Set(retries.keys)
        archives.site.withLock { ($0.declined, $0.alone) = (declined, alone) }
        removeArchives(besides: wanted, now)
    }

    /// - Parameter answers: what other devices have said in this round.
    private mutating func decide(
        _ image: NeededImage, _ placement: Placement, _ answers: inout [NodeID: ArchiveReport?], _ now: Int64
    ) async -> ImageKeeping {
        var own = archives.report
        // When the time has come, this device tries again, unless one before it keeps the image.
        own.declined = Set(retries.filter { $0.value.at > now }.keys)
        var known = reports.filter { now < $0.value.time + Self.reportLife && $0.value.report.kept.contains(image.key) }
            .mapValues { Optional($0.report) }
        // An archive is given up only on a report of this moment.
        if own.kept.contains(image.key), spareSince[image.key] != nil || !own.hasRoom { known = [:] }
        while true {
            known.merge(answers) { $1 }
            known[placement.here] = own
            let keeping = ImageKeeping(image, here: placement.here, nodes: placement.nodes.map(\.id), reports: known)
            guard case .ask(let node) = keeping else { return keeping }
            answers.updateValue(await report(of: placement.nodes.first { $0.id == node }, now), forKey: node)
        }
    }

    /// - Returns: nil if the device doesn't answer.
    private mutating func report(of node: PlacedNode?, _ now: Int64) async -> ArchiveReport? {
        guard let node, let endpoint = try? node.migrator else { return nil }
        let request = ClientRequest("GET", endpoint, "/images/archives", timeout: .seconds(5))
        let report = try? await provider.client.send(request).successful().decode(ArchiveReport.self)
        reports[node.id] = report.map { ($0, now) }
        return report
    }

    private mutating func keep(_ image: NeededImage, asArchive: Bool) async throws {
        let docker = provider.docker
        var id = loaded[image.key]
        if let known = id, try await docker.image(known) == nil { id = nil }
        let found = if let id { id } else { try await provider.reserve(image) }
        loaded[image.key] = found
        guard asArchive, archives.read(image) == nil else { return }
        // Docker may write all layers to its disk before it sends them.
        guard try await docker.image(found)?.Size ?? 0 < archives.room else { throw ImageArchives.noRoom }
        try await archives.write(image, from: archives.withinRoom(CompressedChunks(base: try await docker.save(found))))
        log.info("keeps an archive of the image \(image.name)")
    }

    private mutating func removeArchives(besides wanted: Set<String>, _ now: Int64) {
        let spare = archives.keys.subtracting(wanted)
        spareSince = Dictionary(uniqueKeysWithValues: spare.map { ($0, spareSince[$0] ?? now) })
        // Not in the first round: the files of an app come before the order that names them.
        let time = archives.room > 0 ? Self.spareTime : Self.interval
        for (key, since) in spareSince where now >= since + time { archives.remove(key) }
    }
}
