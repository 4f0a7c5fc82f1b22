import ArgumentParser
import Contracts
import Identity
import PlannerDocuments
import Runtime
import Transport

/// Which apps of a backup are started. The backup may be old, and may lack the volumes.
struct RestoreOptions: ParsableArguments {
    @Flag(help: "Leave the cluster's apps as they are, and start no app whose data is missing.")
    var onlyMissing = false

    @Flag(help: "With --only-missing: start apps also with empty volumes and folders.") var withoutData = false

    @Flag(help: "With --only-missing: the apps reach only each other, because their originals still run.")
    var practice = false

    /// Says on standard error which apps it leaves out, and why.
    ///
    /// - Parameter saved: the backup's placement.
    func select(
        _ apps: [AppSpecification], from saved: Placement?, _ operatorClient: OperatorClient, _ common: CommonOptions
    ) async throws -> [AppSpecification] {
        guard onlyMissing else { return apps }
        let client = try DataClient(common, operatorClient)
        var site = try await SiteData(client.planner)
        let new = apps.filter { app in !site.apps.contains { $0.name == app.name } }
        let isPractice = try await client.isPractice(asked: practice, originals: saved?.nodes ?? [])
        let apps = isPractice ? Self.forPractice(apps, site, try await operatorClient.secrets().site) : apps
        var unnamed = Set((saved?.apps ?? []).filter { $0.hasImageVolumes == true }.map(\.specification.name))
        // Files of version 0.2 don't tell which apps had volumes without a name. Their images do.
        let images = Set(new.map(\.image)).sorted()
        let query = DataQuery(names: new.flatMap { $0.data + [DataName(kind: .image, name: $0.name)] }, images: images)
        await site.survey(query, client)
        let unknown = withoutData ? [] : images.filter { site.volumes(ofImage: $0) == nil }
        for image in unknown {
            Console.show("getting the image \(image)")
            _ = try? await client.migrator.send(
                "GET", "/images/digests?name=\(ClientRequest.escaped(image))", timeout: .seconds(1_800))
        }
        if !unknown.isEmpty { await site.survey(query, client) }
        unnamed.formUnion(new.filter(site.hasImageVolumes).map(\.name))
        let reasons = reasons(toLeaveOut: apps, site, withUnnamedVolumes: unnamed)
        for (name, reason) in reasons.sorted(by: { $0.key < $1.key }) { Console.show("\(name) \(reason)") }
        let started = apps.filter { reasons[$0.name] == nil }
        for app in started where withoutData {
            let missing = missingData(of: app, site, hasUnnamedVolumes: unnamed.contains(app.name))
            if !missing.isEmpty { Console.show("\(app.name) starts without \(missing.listed)") }
            for record in site.records where missing.contains(record.name) && site.users(of: record.name).isEmpty {
                try await client.order(.forget([record.name], on: record.nodeID))
            }
        }
        return started
    }

    private static func forPractice(_ apps: [AppSpecification], _ site: SiteData, _ secret: SiteSecret)
        -> [AppSpecification]
    {
        let restored = site.records.filter { $0.networkSource == nil && !$0.isTied }.map(\.name)
        return apps.filter { $0.name != WebProxy.name }.map { app in
            (secret.decrypt(app) ?? app).forPractice(
                reaching: .site, own: restored + app.data.filter { $0.kind == .volume })
        }
    }

    /// By app: a sentence that follows its name.
    func reasons(toLeaveOut apps: [AppSpecification], _ site: SiteData, withUnnamedVolumes unnamed: Set<String>)
        -> [String: String]
    {
        var reasons: [String: String] = [:]
        let existing = Set(site.apps.map(\.name))
        for app in apps {
            let missing = withoutData ? [] : missingData(of: app, site, hasUnnamedVolumes: unnamed.contains(app.name))
            if existing.contains(app.name) {
                reasons[app.name] = "exists, and keeps its settings"
            } else if !missing.isEmpty {
                reasons[app.name] =
                    "is not started, because the backup lacks \(missing.listed), or that could not be "
                    + "restored. If a device still "
                    + "has it, run `poise up` with the app's Compose file. To start it without, add --without-data"
            }
        }
        for app in apps where reasons[app.name] == nil {
            guard let owner = app.networkOwner, reasons[owner] != nil, !existing.contains(owner) else { continue }
            reasons[app.name] = "is not started, because it needs the network of \(owner)"
        }
        return reasons
    }

    /// Data is there if the chain knows its device, and that device doesn't say otherwise. Files without a record may
    /// be of any age.
    private func missingData(of app: AppSpecification, _ site: SiteData, hasUnnamedVolumes: Bool) -> [DataName] {
        (app.data + (hasUnnamedVolumes ? [DataName(kind: .image, name: app.name)] : [])).filter { name in
            if name.kind == .folder, site.devices.contains(where: { $0.facts?.networkSource(of: name.name) != nil }) {
                return false
            }
            if let device = site.device(site.home(of: name)) {
                return device.inventory != nil && device.parts(of: name).isEmpty
            }
            guard name.kind == .folder else { return true }
            return !app.onlyReads(name) || site.record(name) != nil
        }
    }
}

extension Deployment {
    /// Starts those apps of a backup that the cluster lacks, and whose data it has.
    static func startMissing(of saved: Placement, withoutData: Bool, isPractice: Bool) async throws {
        var options = try DeploymentOptions.parse([])
        options.restore.onlyMissing = true
        (options.restore.withoutData, options.restore.practice) = (withoutData, isPractice)
        try await Deployment(source: .backup(saved), options: options).run()
    }
}

extension DataClient {
    /// Whether a site that is founded anew must keep away from its original. It says so if it has found that running.
    ///
    /// - Parameter originals: the devices of the backup.
    func isPractice(asked: Bool, originals: [PlacedNode]) async throws -> Bool {
        let members = try await planner.nodes().map(\.id)
        guard !asked, !originals.isEmpty, !originals.contains(where: { members.contains($0.id) }) else { return asked }
        let answer = try await migrator.send("POST", "/backups/originals", body: try JSON.encode(originals))
        let running: [String] = try answer.decode()
        guard !running.isEmpty else { return false }
        Console.show(
            "The original cluster still runs on \(running.joined(separator: ", ")), so this one is for "
                + "practice: its apps "
                + "reach only each other, and it has no address, alerts or backups. To replace the original, switch "
                + "that off, run `poise uninstall` here, and begin again.")
        return true
    }
}
