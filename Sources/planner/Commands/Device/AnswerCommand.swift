import ArgumentParser
import Compose
import Contracts
import Identity
import PlannerAPI
import PlannerCore
import Runtime
import Transport

/// Tells the installer and the scripts of `poise` what they need to know, in lines or by the exit status.
struct AnswerCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "answer", abstract: "Answer a question of the command `poise`.", shouldDisplay: false)

    enum Question: String, ExpressibleByArgument {
        /// Of the device NAME, which is this one: whether it is a member, whether a block has its report, whether another device has
        /// its key and a newer state, and whether running apps can move from it.
        case member, present, held, movable
        /// Whether the device NAME has a version that knows format 3.
        case current
        /// Whether the chain counts on the device NAME, also if that is drained.
        case heard
        /// The names of all devices; the addresses of the others.
        case devices, addresses
        /// `APP DEVICE` for all apps, or those of the project NAME.
        case apps
        /// The volumes and folders that apps of the project NAME have, or had last, on other devices. An app's
        /// name stands for its anonymous volumes.
        case elsewhere
        /// Docker's name for the volume that takes the place of the ``AdoptedVolume`` NAME, whose path is its project.
        case successor
        /// `VOLUME/PATH`, or a path of the device: where a single mounted file is kept. NAME is `APP/TARGET`.
        case file
        /// `APP`, `TARGET` and `PATH`, with tabs, for the writable bind mounts of the project NAME that lie in no other mount.
        case bound
        /// `APP DEVICE ADDRESS` for the app that the user means by NAME.
        case app
        /// What is wrong with the service NAME.
        case complaints
        /// Fails until migrator has tried a checkpoint. Then it prints what went wrong.
        case selfTest = "self-test"
        /// The body of `GET /placement/latest` with all apps, for a backup.
        case placement
        /// See ``ResolvedProject/facts(folder:)``. NAME is the folder.
        case project
        /// See ``ResolvedProject/forBuild(at:insteadOf:)``. NAME is the folder, and PLACE its copy.
        case buildable
        /// No question: this device has just built the image NAME, so the next submission is to use that.
        case built
        /// `PATH PIN` from the first line of `gossip share`, on standard input.
        case share
        /// The commands and the keys of Compose files as JSON, for scripts/reference.
        case tables
    }

    private struct Peer: Decodable {
        var name, address: String
        var host: Substring { address[..<(address.lastIndex(of: ":") ?? address.endIndex)] }
    }

    @Argument var question: Question
    @Argument var name = ""
    @Argument var place = ""
    @OptionGroup var common: CommonOptions

    func run() async throws {
        guard let lines = try await answer(try SiteClient(common)) else { throw ExitCode.failure }
        for line in lines { print(line) }
    }

    private func noteBuild(_ planner: SiteClient) async throws {
        let apps = try await SiteData(planner).apps.map(\.specification).filter { $0.image == name }
        try await LocalClient("migrator", common).send(
            "POST", "/images/pulls?built=true&name=\(ClientRequest.escaped(name))",
            body: try JSON.encode(Array(Set(apps.compactMap(\.imageDigests)))), timeout: .seconds(600))
    }

    /// Nil for no.
    private func answer(_ planner: SiteClient) async throws -> [String]? {
        func yes(_ isTrue: Bool) -> [String]? { isTrue ? [] : nil }
        func own() async throws -> NodeStatus? { try await planner.nodes().first { $0.name == name } }
        func peers() async throws -> [Peer] { try await LocalClient("gossip", common).get("/peers") }
        switch question {
        case .member:
            // The name may be that of an earlier device with another key.
            guard try await own() != nil else { return nil }
            return yes(try await planner.health().checks["membership"]?.status == .pass)
        case .present: return yes(try await own().map { $0.present || $0.witness == true } == true)
        case .held: return yes(try await LocalClient("gossip", common).ownNode().conflict?.isHeld == true)
        case .movable: return yes(try await own()?.movesRunningApps != false)
        case .current: return yes(try await own()?.format ?? 0 >= 3)
        case .heard: return yes(try await own().map { !$0.absent } == true)
        case .devices: return try await planner.nodes().map(\.name)
        case .addresses: return try await peers().map { String($0.host) }
        case .apps:
            return try await planner.apps().filter { name.isEmpty || $0.project == name }
                .map { "\($0.name) \($0.node ?? "")" }
        case .elsewhere:
            let site = try await SiteData(planner)
            let own = site.records.filter { ($0.apps + $0.formerApps).contains { $0.hasSuffix(".\(name)") } }
            return own.filter { $0.node != site.here && $0.networkSource == nil }.map(\.name.name)
        case .successor:
            guard let volume = AdoptedVolume(argument: name) else { return nil }
            let apps = try await SiteData(planner).apps.map(\.specification).filter { $0.project == volume.path }
            return volume.successor(among: apps).map { [$0.part.volumeName] } ?? []
        case .file:
            let app = String(name.prefix { $0 != "/" })
            return try await planner.specification(of: app).map { [$0.place(of: String(name.dropFirst(app.count)))] }
                ?? []
        case .bound:
            return try await SiteData(planner).apps.map(\.specification).filter { $0.project == name }.flatMap(
                \.boundLines)
        case .app:
            let app = try await planner.app(named: name)
            let host = (try? await peers())?.first { $0.name == app.node }?.host
            return ["\(app.name) \(app.node ?? "") \(host ?? "")"]
        case .complaints:
            return try await LocalClient(name, common).health().complaints.map { "\($0.check): \($0.text)" }
        case .selfTest:
            let check = try await LocalClient("migrator", common).health().checks["checkpoints"]
            return check?.status == .warn ? [check?.output ?? ""] : yes(check == HealthCheck(.pass))
        case .placement:
            return [String(decoding: try JSON.encode(try await planner.placementOfAllApps()), as: UTF8.self)]
        case .built:
            try await noteBuild(planner)
            return []
        case .project: return try ResolvedProject("-").facts(folder: name)
        case .buildable: return [try ResolvedProject("-").forBuild(at: place, insteadOf: name)]
        case .share:
            let line = try JSON.decode([String: String].self, from: Array((readLine() ?? "").utf8))
            return line["address"].flatMap { path in line["pin"].map { ["\(path) \($0)"] } }
        case .tables:
            struct Tables: Encodable {
                var commands = CommandTable.all
                var daily = CommandTable.daily
                var differences = ComposeDifferences()
                var keys = ComposeFile.keyTables
            }
            return [try JSON.pretty(Tables())]
        }
    }
}

extension AppSpecification {
    fileprivate var boundLines: [String] {
        let outer = volumes.filter { mount in !volumes.contains { DataName.isBelow(mount.target, $0.target) } }
        return outer.filter { $0.kind == .bind && !$0.readOnly }.map { "\(name)\t\($0.target)\t\($0.source)" }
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
