import Contracts
import Identity
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

/// The two halves of `poise restore --site`: before this device has founded the cluster anew, and after it.
struct SiteRestoration {
    private let command: RestoreCommand
    private let address: BackupAddress
    private let key: SigningKey
    private let secrets: OperatorSecrets
    private let repository: Repository
    /// The backup of the cluster's description, and what it has.
    private let entry: BackupEntry
    private let site: SiteDescription

    private var options: FetchOptions { command.options }

    init(_ recoveryKey: String, _ command: RestoreCommand) async throws {
        let options = command.options
        let (planner, migrator) = (try SiteClient(options.common), try LocalClient("migrator", options.common))
        let (address, key, secrets) = try BackupAddress.read(line: recoveryKey, here: try await planner.ownName())
        let own = BackupEntry.tag(ofChain: try await planner.head().genesis)
        let repository = try await Repository([try address.target(secrets.site, isEncrypted: false)], migrator) {
            BackupHistory(toRefound: $0, besides: own)
        }
        let lists = repository.history.entries(of: Chore.site)
        let clock = SiteClock.ofDevice ?? SiteClock()
        let end = try options.at.map(clock.time) ?? .max
        guard let entry = lists.last(where: { $0.time <= end }) else {
            throw FetchOptions.noBackup(among: lists, clock)
        }
        site = try await repository.document(SiteDescription.name, of: entry)
        (self.command, self.address, self.key, self.secrets) = (command, address, key, secrets)
        (self.repository, self.entry) = (repository, entry)
    }

    /// Says what the backup has.
    ///
    /// - Returns: the operator's key as its file has it, and the settings for the device.
    func announce() -> (key: String, settings: SettingsFile) {
        let apps = site.apps.map(\.name).joined(separator: ", ")
        Console.show(
            "The cluster \(site.site) was backed up at \(site.settings.clock.local(entry.time)), with \(apps).")
        var lines = [
            "SITE=\(site.site)", "OPERATOR=\(key.publicKey)", "NETWORK=\(site.network)",
            "DATA=\(site.dataFolders.joined(separator: ","))",
        ]
        // A backup without devices is older than isolation.
        let isolation = site.devices == nil ? false : site.isolation
        for case (let name, let isOn?) in [("ISOLATION", isolation), ("ENCRYPTION", site.encryption)] {
            lines.append("\(name)=\(isOn ? "on" : "off")")
        }
        return (Hex.encode(key.seed) + "\n", SettingsFile(lines.map { "POISE_\($0)" }.joined(separator: "\n")))
    }

    /// Brings back the settings, the data and the apps.
    func run() async throws {
        var repository = repository
        let planner = try SiteClient(options.common)
        let operatorClient = try OperatorClient(options.operatorOptions, options.common)
        let client = try DataClient(options.common, operatorClient)
        try await Restoration.waitForFirstReport(client)
        try await KeyChanges(operatorClient).adopt(secrets)
        try await operatorClient.shareSecret()
        // The original may be silent when this command is repeated.
        let hasPractised = try await planner.placement().apps.contains { $0.specification.egress == .site }
        repository.isPractice = try await client.isPractice(
            asked: command.practice || hasPractised, originals: site.devices ?? [])
        try await restoreSettings(of: site, isPractice: repository.isPractice, operatorClient)
        let unlisted = Set(
            repository.history.entries.filter { $0.time > entry.time && options.at == nil }.flatMap(\.apps))
        for name in unlisted.subtracting(site.apps.map(\.name)).sorted() {
            Console.show(
                "warning: \(name) is newer than the saved list of apps. To start it, too: poise restore \(name)")
        }
        var saved: [SavedApp] = []
        for project in Dictionary(grouping: site.apps, by: { $0.project ?? $0.name }).values {
            // One that is no longer saved must not take the others back to its last backup.
            for apps in Dictionary(grouping: project, by: { $0.backupInterval == nil ? $0.name : "" }).values {
                saved += try await repository.choose(
                    for: apps.map(\.name), at: options.at, site.settings.clock, now: site.time)
            }
        }
        let files = saved.singleFiles.filter { item in site.apps.contains { $0.name == item.app } }
        let apps = site.apps.filter { !repository.isPractice || $0.name != WebProxy.name }
        let isComplete = try await repository.restore(saved.parts, files: files, apps, replaces: false, options, client)
        // Last: the newest backup of an app must never be one from before its data is back.
        if !repository.isPractice, try await planner.care().settings.target == nil {
            try await operatorClient.sendBackups(to: address)
            if site.settings.secondTarget != nil {
                let names = site.settings.targets.map(\.name).joined(separator: " and ")
                Console.show("note: backups went to \(names). Add the other place again with `poise backups add`")
            }
        }
        guard isComplete else { throw InputError("not all apps are back", "see above why. Then run this again") }
    }

    /// Only those that the site lacks.
    private func restoreSettings(of site: SiteDescription, isPractice: Bool, _ client: OperatorClient) async throws {
        let head = try await client.head()
        if try await client.planner.care().settings.target == nil {
            try await client.changeCare { settings in
                settings = site.settings
                settings.targets = []
            }
        }
        if site.isolation == nil {
            let (now, other) = head.parameters.isolation == true ? ("on", "off") : ("off", "on")
            Console.show(
                "note: this backup doesn't say whether the cluster isolated its projects. Isolation is \(now) now. "
                    + "To change that: poise configure --isolation \(other)")
        }
        guard !isPractice else { return }
        if !site.alerts.isEmpty, try await client.planner.alertAddresses().isEmpty {
            try await client.send(.alert(site.alerts), for: head)
        }
        guard let address = site.address, head.address == nil else { return }
        do { try await client.setAddress(address) } catch {
            Console.show("warning: the cluster has not got its virtual IP \(address) back: \(error)")
        }
    }
}
