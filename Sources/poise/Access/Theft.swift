import Contracts
import Identity
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

/// `poise dismiss --stolen`: replaces all that a device knew. If it is interrupted, the site has the problem `theft`,
/// and the command can be repeated.
struct Theft {
    let device: String
    private var keys: KeyChanges
    private var client: OperatorClient { keys.client }

    init(of device: String, _ client: OperatorClient) {
        self.device = device
        keys = KeyChanges(client)
    }

    /// The keys come first, so that the thief can't undo the rest. Devices get the new secret only when the stolen
    /// one can't ask them for it.
    ///
    /// - Parameter dismiss: removes the device from the site.
    mutating func respond(dismiss: (OperatorClient) async throws -> Void) async throws {
        let here = try await client.planner.ownName()
        guard let secrets = try await client.secrets().replaced(random: { Entropy.bytes($0) }) else {
            throw InputError("the secrets were replaced \(SiteSecret.generationLimit) times", "found a new cluster")
        }
        try await keys.giveKey(to: try await client.head().member(named: here))
        // The thief may have added keys and devices under any name. So no other device gets a new key by itself.
        try await keys.change(secrets: secrets, theft: { _ in device }) {
            $0.removeAll { $0.key != client.key.publicKey }
        }
        print("revoked all operator keys, invitations, and the access of browsers and programs; \(here) has a new key")
        try await dismiss(client)
        try await client.shareSecret()
        let members = try await client.head().members.names
        let hasAuthority = try await replaceAuthority(secrets.site)
        let ofBackups = try await moveBackups(secrets)
        try await keys.change(theft: { _ in nil }) { _ in }
        print("\nPoise can't do the following for you:")
        let tasks = try await ofBackups + remainingTasks(secrets, hasAuthority: hasAuthority)
        let last = "Check that these are all your devices: \(members). Then: poise operator add DEVICE"
        for task in tasks + [last] {
            print(Table.printable("- \(task)"))
        }
    }

    /// - Returns: whether the site has one.
    private func replaceAuthority(_ secret: SiteSecret) async throws -> Bool {
        guard var proxy = try await client.planner.specification(of: WebProxy.name).flatMap(secret.decrypt) else {
            return false
        }
        let head = try await client.head()
        proxy.environment[SiteAuthority.variable] = try SiteAuthority(of: head.site, names: WebName.privateEndings).text
        proxy.entrypoint = SiteProxy.entrypoint
        try await client.sendAfterMove(.submit([SubmittedApp(specification: secret.encrypt(proxy))]), for: head)
        print("ordered a new certificate authority: check with `poise ps` that \(WebProxy.name) has restarted")
        return true
    }

    /// restic can't change the key of a repository, so each place gets a new one. The old one is still read.
    ///
    /// - Returns: what the user must do about the places.
    private func moveBackups(_ secrets: OperatorSecrets) async throws -> [String] {
        var tasks: [String] = []
        for old in try await client.planner.care().settings.targets {
            let new = try BackupAddress(old, secrets.site).moved(to: secrets.site)
            var target: BackupTarget?
            do { target = old.device == device ? nil : try await client.openRepository(at: new) } catch {
                Console.show("warning: \(error)")
            }
            // In one order, so that the site is never left without this place in silence.
            try await client.changeCare { [target] settings in
                settings.targets = settings.targets.compactMap { $0 == old ? target : $0 }
                if old.device != device { settings.formerTargets = (settings.formerTargets ?? []) + [old] }
            }
            if target == nil {
                tasks.append("\(old.name) gets no more backups. Add a place with `poise backups add`.")
            } else {
                print("backups go to \(new.name). Keep this new recovery key, and the old one for the earlier backups:")
                print(new.line(client.key, secrets))
            }
            guard old.device == nil else { continue }
            let key = new.access.sshKey.isEmpty ? "" : " Its new SSH key: \(SSHKey(secrets).line)"
            tasks.append(
                "The thief can read and delete the backups at \(old.name). Restore what you need, change the login "
                    + "on that server, and run `poise backups add` with it again.\(key)")
        }
        return tasks
    }

    private func remainingTasks(_ secrets: OperatorSecrets, hasAuthority: Bool) async throws
        -> [String]
    {
        var tasks: [String] = []
        for app in try await client.planner.apps().map(\.name).sorted() {
            guard let plain = try await client.planner.specification(of: app).flatMap(secrets.site.decrypt) else {
                continue
            }
            if app == WebProxy.name {
                tasks += WebProxy.domains(of: plain).map {
                    "Replace the DNS token of \($0), and run: poise domain add \($0)"
                }
            } else if let known = Self.exposure(of: plain) {
                tasks.append("Change the passwords of \(app), in \(known).")
            }
        }
        let registries = try await client.planner.care().settings.logins?.map(\.registry) ?? []
        tasks += registries.map { "Change your login to the registry \($0)." }
        if try await !client.planner.alertAddresses().isEmpty { tasks.append("Replace the tokens in `poise alerts`.") }
        if hasAuthority {
            tasks.append("Remove the old CA certificate from all browsers, and install that of `poise trust`.")
        }
        return tasks + ["Let browsers and programs in again: `poise web`, `poise programs`."]
    }

    /// What a device knows of an app, for people; nil if the app has nothing secret. Values are never shown.
    static func exposure(of app: AppSpecification) -> String? {
        let variables = app.environment.filter { !$0.value.isEmpty }.keys.sorted()
        let parts = [
            variables.isEmpty ? nil : "its variables (\(variables.joined(separator: ", ")))",
            app.command ?? app.entrypoint == nil ? nil : "its command", app.files.isEmpty ? nil : "its files",
            app.data.isEmpty ? nil : "its data",
            app.volumes.contains { $0.kind == .remote } ? "its login to a file server" : nil,
        ].compactMap(\.self)
        return parts.isEmpty ? nil : parts.joined(separator: ", ")
    }
}
