import Contracts
import PlannerAPI
import Runtime
import Transport

/// What the steps of `poise` on the host ask the services of this device.
struct ClusterFacts {
    typealias App = (name: String, device: String?)
    typealias BindMount = (app: String, target: String, path: String)

    struct Peer: Decodable {
        var name: String
        var address: String
        var host: String { String(address[..<(address.lastIndex(of: ":") ?? address.endIndex)]) }
    }

    private let common: CommonOptions
    private let planner: SiteClient

    init(_ common: CommonOptions) throws {
        self.common = common
        planner = try SiteClient(common)
    }

    /// - Throws: ``InputError`` while devices of version 0.3 or older hold the cluster's format back.
    func requireUpgradedCluster() async throws { try await UpgradeCheck.run(planner) }

    // MARK: Devices

    func devices() async throws -> [String] { try await planner.nodes().map(\.name) }

    /// The other devices.
    func peers() async throws -> [Peer] { try await LocalClient("gossip", common).get("/peers") }

    func isMember(_ own: String) async throws -> Bool { try await planner.isMember(own) }
    func isPresent(_ device: String) async throws -> Bool { try await planner.isPresent(device) }

    /// Lets the cluster learn at once that this device has got an operator key.
    static func announceKey(_ common: CommonOptions) async {
        _ = try? await LocalClient("migrator", common).send("POST", "/operator/key/check")
    }

    /// Whether the chain counts on it, also if it is drained.
    func isHeard(_ device: String) async throws -> Bool {
        try await planner.nodes().contains { $0.name == device && !$0.absent }
    }

    /// Whether another device has this one's key, and a newer state.
    func isClone() async throws -> Bool {
        try await LocalClient("gossip", common).ownNode().conflict?.isHeld == true
    }

    func movesRunningApps(_ device: String) async throws -> Bool {
        try await !planner.nodes().contains { $0.name == device && !$0.movesRunningApps }
    }

    /// The CPU architectures of the devices that `poise upgrade` reaches, as the names of installers have them.
    func installerArchitectures() async throws -> Set<String> {
        let facts = try await planner.facts()
        let known = try await planner.nodes().filter { $0.witness != true }.compactMap { facts[$0.name]?.architecture }
        return Set(known.map { UpgradeCommand.architectures[$0] ?? $0 })
    }

    /// - Throws: if the service doesn't answer.
    func version(of service: String) async throws -> String {
        try await LocalClient(service, common).health().version
    }

    // MARK: Apps

    /// - Parameter project: nil for all apps.
    func apps(of project: String? = nil) async throws -> [App] {
        try await planner.apps().filter { project == nil || $0.project == project }.map { ($0.name, $0.node) }
    }

    /// The one that the user means by a word.
    func app(named word: String) async throws -> App {
        let app = try await planner.app(named: word)
        return (app.name, app.node)
    }

    /// That of its device, unless that is this one.
    func address(of app: App) async -> String? { (try? await peers())?.first { $0.name == app.device }?.host }

    /// The body of `GET /placement/latest` with all apps, for a backup.
    func placement() async throws -> [UInt8] { try JSON.encode(try await planner.placementOfAllApps()) }

    /// This device has just got a new build of the image, so the next submission is to use that.
    func noteBuild(of image: String) async throws {
        let apps = try await specifications().filter { $0.image == image }
        try await LocalClient("migrator", common).send(
            "POST", "/images/pulls?built=true&name=\(ClientRequest.escaped(image))",
            body: try JSON.encode(Array(Set(apps.compactMap(\.imageDigests)))), timeout: .seconds(600))
    }

    // MARK: Data

    /// The volumes and folders that apps of a project have, or had last, on other devices. An app's name stands for its
    /// anonymous volumes.
    func dataElsewhere(of project: String) async throws -> [String] {
        let site = try await SiteData(planner)
        let own = site.records.filter { ($0.apps + $0.formerApps).contains { $0.hasSuffix(".\(project)") } }
        return own.filter { $0.node != site.here && $0.networkSource == nil }.map(\.name.name)
    }

    /// Docker's name for the volume that has taken the place of an anonymous one of Docker Compose.
    func successor(of volume: AdoptedVolume, in project: String) async throws -> String? {
        volume.successor(among: try await specifications().filter { $0.project == project })?.part.volumeName
    }

    /// `VOLUME/PATH`, or a path of the device: where a single mounted file is kept. Nil if there is no such app.
    func place(ofFile target: String, of app: String) async throws -> String? {
        try await planner.specification(of: app)?.place(of: target)
    }

    /// The place in the ``ProjectTree`` of what an app mounts at a path; nil if it mounts anything else, or was
    /// removed.
    func placeInTree(of target: String, of app: String) async throws -> String? {
        let volumes = try await planner.specification(of: app)?.volumes ?? []
        return volumes.first { $0.target == target && ProjectTree.contains($0.source) }?.source
    }

    /// The writable ones of the device that lie in no other mount.
    func bindMounts(of project: String) async throws -> [BindMount] {
        try await specifications().filter { $0.project == project }.flatMap(\.outerBindMounts)
    }

    private func specifications() async throws -> [AppSpecification] {
        try await SiteData(planner).apps.map(\.specification)
    }
}

extension AppSpecification {
    fileprivate var outerBindMounts: [ClusterFacts.BindMount] {
        let outer = volumes.filter { mount in !volumes.contains { DataName.isBelow(mount.target, $0.target) } }
        return outer.filter { $0.kind == .bind && !$0.readOnly && !ProjectTree.contains($0.source) }.map {
            (name, $0.target, $0.source)
        }
    }

    fileprivate func place(of file: String) -> String {
        let around = volumes.filter { DataName($0) != nil && DataName.isBelow(file, $0.target) }
        let nearest = around.max { $0.target.count < $1.target.count }
        return nearest.map { $0.source + file.dropFirst($0.target.count) } ?? DataPart(singleFilesOf: name).volumeName
            + file
    }
}

extension SiteClient {
    /// A placement lacks the apps that are on no device: jobs between their runs, and apps that have stopped or wait.
    fileprivate func placementOfAllApps() async throws -> Placement {
        var all = try await placement()
        let placed = Set(all.apps.map(\.specification.name))
        let names = try await data().map(\.name)
        for app in try await apps() where !placed.contains(app.name) {
            guard let specification = try await specification(of: app.name) else { continue }
            all.apps.append(
                PlacedApp(
                    specification: specification, address: IPv4Address(0), node: .zero, incarnation: 0, running: false,
                    hasImageVolumes: names.contains(DataName(kind: .image, name: app.name))))
        }
        return all
    }
}
