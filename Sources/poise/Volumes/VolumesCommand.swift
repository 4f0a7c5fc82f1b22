import ArgumentParser
import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

struct VolumesCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "volumes", abstract: "List, remove and bring back the data of apps: volumes and bind mounts.",
        discussion: "NAME is a volume, the path of a bind mount, or an app for all its data.",
        subcommands: [
            List.self, Remove.self, BringBack.self, AcceptLoss.self, StartEmpty.self, Move.self, Copy.self,
        ], defaultSubcommand: List.self)

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List all data of the cluster, and what would be lost with each device.",
            discussion: """
                States: in use; unused (no app of the cluster has it); lost (its device is no member any more); \
                missing (its device doesn't have it); set aside (the cluster has gone on with another state, for \
                example in a failover).
                """, aliases: ["ls"])

        @Flag(help: "Print JSON.") var json = false
        @OptionGroup var common: CommonOptions

        func run() async throws {
            let table = DataListing(try await SiteData.whole(try DataClient(common)))
            print(json ? try JSON.pretty(table) : table.text)
        }
    }

    /// What the commands have in common that change data.
    struct ChangeOptions: ParsableArguments {
        @Flag(name: .shortAndLong, help: "Don't ask.") var yes = false
        @OptionGroup var operatorOptions: OperatorOptions
        @OptionGroup var common: CommonOptions

        func open() async throws -> (client: DataClient, site: SiteData, table: DataListing) {
            let client = try DataClient(common, try OperatorClient(operatorOptions, common))
            let site = try await SiteData.whole(client)
            return (client, site, DataListing(site))
        }

        func confirm(_ rows: [DataRow], _ question: String) throws {
            Console.show(DataListing.text(rows) + "\n")
            guard yes || Console.confirms(question) else {
                throw InputError("nothing was changed", "answer yes, or add --yes")
            }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Remove data that no app uses, after asking.",
            discussion: """
                The data is deleted from all devices, with its standbys and earlier states. Backups keep it. Without a \
                name it removes all unused volumes. You must name bind mounts, folders and files beside a Compose \
                file, volumes with a name like theirs, and external volumes. Of a bind mount outside POISE_DATA only \
                the cluster's record is removed.
                """, aliases: ["rm", "prune"])

        @Argument(help: ArgumentHelp("Volumes, bind mounts or removed apps.", valueName: "name")) var names: [String] =
            []
        @Flag(help: "Remove the states that were set aside instead.") var setAside = false
        @Option(help: ArgumentHelp("Only on this device.", valueName: "device")) var on: String?
        @OptionGroup var options: ChangeOptions

        func run() async throws {
            let (client, site, table) = try await options.open()
            let isByChain = try await client.hasDeletions && isEverywhere
            let rows = try select(site, table).filter { row in
                row.state == .lost || site.device(row.device)?.inventory != nil || isByChain && row.data.kind != .folder
            }
            for device in site.devices where !isByChain {
                if let problem = device.problem { Console.show("\(device.name) \(problem): its data stays") }
            }
            let spared = table.data.filter {
                names.isEmpty && !setAside && $0.state == .unused && needsName($0, site)
            }
            if !spared.isEmpty { Console.show("These stay unless you name them: \(spared.map(\.data).listed)") }
            guard !rows.isEmpty else { return print("There is nothing to remove.") }
            try options.confirm(rows, "Remove this for good?")
            guard isByChain else { return try await client.remove(rows, of: table, site) }
            // Other programs may use a folder, so no device removes one later.
            let folders = rows.filter {
                $0.data.kind == .folder && ($0.id ?? DataRow.leftInPlace) == DataRow.leftInPlace
            }
            try await client.remove(folders, of: table, site)
            let deleted = Set(rows.filter { !$0.isTied && $0.networkSource == nil }.map(\.data)).sorted()
            try await client.delete(
                DeletionOrder(data: deleted, sparesSingleFiles: names.isEmpty, appsWithSingleFiles: []), site)
        }

        /// Whether it removes data as a whole, and not some of its states.
        private var isEverywhere: Bool { on == nil && !setAside }

        /// Whether it may be what Docker Compose never deletes: a folder or file of the user, or an external volume.
        private func needsName(_ row: DataRow, _ site: SiteData) -> Bool {
            guard row.data.kind != .folder else { return row.parts.contains { $0.aside == nil } }
            guard row.state != .setAside else { return !site.isOfCluster(row) }
            // Only its device knows whether there are single files.
            if row.data.kind == .image { return row.hasSingleFiles || row.state != .lost && row.parts.isEmpty }
            if let project = site.record(row.data)?.project { return row.data.mayBeFolder(of: project) }
            // An external volume has no project, though its apps have one.
            return ([row.data.name] + (site.record(row.data)?.formerApps ?? [])).contains { $0.contains(".") }
        }

        func select(_ site: SiteData, _ table: DataListing) throws -> [DataRow] {
            let named = try names.flatMap { try SiteData.data(named: $0, among: table.known) }
            if !setAside, let used = named.first(where: { !site.users(of: $0).isEmpty }) {
                throw InputError(
                    "\(site.users(of: used).map(\.name).joined(separator: ", ")) uses \(used)",
                    "remove the app first. --set-aside removes only other states of it")
            }
            let device = try on.map(site.device(named:))
            let rows = table.data.filter { row in
                (names.isEmpty ? !needsName(row, site) : named.contains(row.data))
                    && (setAside ? row.state == .setAside : row.state != .setAside && site.users(of: row.data).isEmpty)
                    && (device == nil || device?.name == row.device)
            }
            guard isEverywhere else { return rows }
            let whole = Set(named + rows.map(\.data))
            return rows + table.data.filter { $0.state == .setAside && whole.contains($0.data) && site.isOfCluster($0) }
        }
    }

    struct BringBack: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "bring-back", abstract: "Restart apps on a state of their data that was set aside.",
            discussion: """
                The apps that use the data are restarted on the device with that state. The present state is set aside \
                in its turn, so the same command undoes it.
                """)

        @Argument(help: "An app, a volume or a bind mount.") var name: String
        @Option(help: ArgumentHelp("The device with the state, if several have one.", valueName: "device")) var on:
            String?
        @Option(help: ArgumentHelp("The state as the list names it. Default: the newest.", valueName: "state"))
        var state: String?
        @OptionGroup var options: ChangeOptions

        func run() async throws {
            let (client, site, table) = try await options.open()
            let rows = try select(site, table)
            let device = try site.device(named: rows[0].device)
            let names = rows.map(\.data)
            try options.confirm(rows, "Restart the apps of this data with it? The present state is kept.")
            let items = rows.flatMap { row in
                row.parts.filter { $0.aside != nil }.map { DataRequest.Item($0, app: row.apps.first) }
            }
            let apps = try await client.exchange([.init(items: items, names: names, device: device)], site)
            try await client.settleLosses(in: rows, of: table)
            print("The cluster goes on with \(names.listed) from \(device.name).")
            if apps.isEmpty { print("No app uses this data now. An app that names it will get it.") }
            try await client.wait(for: apps)
        }

        /// One state of each piece, all of one device and one time.
        func select(_ site: SiteData, _ table: DataListing) throws -> [DataRow] {
            let names = try SiteData.data(named: name, among: table.known)
            let device = try on.map(site.device(named:))
            if let device, let problem = device.problem {
                throw InputError("\(device.name) \(problem)", "it has the state, so run this again when it is back")
            }
            let found = table.data.filter { row in
                names.contains(row.data)
                    && (row.state == .setAside || site.home(of: row.data) == nil && !row.parts.isEmpty)
                    && (device == nil || device?.name == row.device)
            }
            let chosen = found.filter { state == nil || state == $0.id }
            // What still lies in its place is newer than all that the device has set aside.
            func time(_ row: DataRow) -> Int64 { min(max(row.setAsideAt ?? .max, 0), 1 << 60) }
            guard let newest = chosen.max(by: { time($0) < time($1) }) else {
                let silent = site.devices.compactMap { device in device.problem.map { ". \(device.name) \($0)" } }
                throw InputError("no such state of \(name) is set aside", "see `poise volumes`" + silent.joined())
            }
            let devices = Set(chosen.map(\.device)).sorted()
            guard devices.count == 1 else {
                throw InputError(
                    "\(devices.joined(separator: " and ")) have states of \(name)",
                    "compare them in `poise volumes`, and choose with --on DEVICE or --state STATE")
            }
            func distance(_ row: DataRow) -> Int64 { abs(time(row) - time(newest)) }
            return names.compactMap { name in
                found.filter { $0.data == name && $0.device == newest.device && distance($0) < 10_000 }
                    .min { distance($0) < distance($1) }
            }
        }
    }

    struct AcceptLoss: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "accept-loss", abstract: "Accept that an app has lost writes in a failover or a move.",
            discussion: "This ends the problem, and deletes nothing: the state with these writes stays set aside.")

        @Argument(help: "The app.") var app: String
        @OptionGroup var operatorOptions: OperatorOptions
        @OptionGroup var common: CommonOptions

        func run() async throws {
            let client = try DataClient(common, try OperatorClient(operatorOptions, common))
            let losses = try await client.lostWrites()
            guard let name = try AppLookup.name(app, among: losses.map(\.app)) else {
                throw InputError("no app called \(app.prefix(80)) has lost writes", "see `poise doctor`")
            }
            let own = losses.filter { $0.app == name }
            for device in Set(own.map(\.device)).sorted() {
                try await client.order(.settleLoss(app: name, device: device))
                let isOfMove = own.allSatisfy { $0.device != device || $0.place == .undoneMove }
                print("\(name) goes on without the writes \(isOfMove ? "of its failed move from" : "on") \(device).")
                guard own.contains(where: { $0.device == device && $0.place == .data }) else { continue }
                print("To free their room: poise volumes remove --set-aside --on \(device) \(name)")
            }
        }
    }

    struct StartEmpty: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "start-empty", abstract: "Let an app whose data is lost or missing start without it.",
            discussion:
                "This is also for data on a device that doesn't answer. If that comes back, its state is "
                + "listed as set aside."
        )

        @Argument(help: "An app, a volume or a bind mount.") var name: String
        @OptionGroup var options: ChangeOptions

        func run() async throws {
            let (client, site, table) = try await options.open()
            let names = try SiteData.data(named: name, among: table.known)
            let rows = table.data.filter { row in
                names.contains(row.data)
                    && ([.lost, .missing].contains(row.state) || site.device(row.device)?.isAbsent == true)
            }
            guard !rows.isEmpty else { throw InputError("no data of \(name) is lost", "see `poise volumes`") }
            try options.confirm(rows, "Start the apps of this data without it?")
            let apps = Set(rows.flatMap { site.users(of: $0.data).map(\.name) }).sorted()
            let lost = site.records.filter { record in
                rows.contains { $0.data == record.name && $0.device == record.node }
            }
            try await client.startAnew(apps, without: lost)
            print("The cluster goes on without \(rows.map(\.data).listed).")
            try await client.wait(for: apps)
        }
    }

    struct Move: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Bring data that no running app uses to another device.",
            discussion: """
                The cluster copies the data, and goes on with that if this command ends or a device restarts. \
                Jobs with \
                this data wait meanwhile. The first device then sets its state aside. An app that runs takes its data \
                along by itself: see `move`.
                """)

        @Argument(help: "A volume, a bind mount, or an app that doesn't run.") var name: String
        @Argument(help: "The device that gets it.") var device: String
        @OptionGroup var options: ChangeOptions

        func run() async throws {
            let client = try DataClient(options.common, try OperatorClient(options.operatorOptions, options.common))
            try await client.move(dataNamed: name, to: device)
        }
    }
}

extension DataClient {
    /// - Parameter word: a volume, a bind mount, or an app that doesn't run.
    func move(dataNamed word: String, to device: String) async throws {
        let site = try await SiteData.whole(self)
        let table = DataListing(site)
        let names = table.withoutEarlierStates(try SiteData.data(named: word, among: table.known))
        try await move(names, to: try site.device(named: device), site)
        print("\(device) has \(names.listed).")
    }

    /// Removes the present state of a volume or a folder on one device, or with `keepsFiles` only the cluster's record
    /// of it.
    ///
    /// - Returns: false if the cluster doesn't know the volume, or an app uses it.
    func remove(volume: String, on device: String, keepsFiles: Bool = false) async throws -> Bool {
        let (site, name) = (
            try await SiteData.whole(self), DataName(kind: volume.hasPrefix("/") ? .folder : .volume, name: volume)
        )
        let table = DataListing(site)
        guard table.known.contains(where: { $0.name == name }), site.users(of: name).isEmpty else { return false }
        let rows = table.data.filter { $0.data == name && $0.state != .setAside && $0.device == device }
        guard try site.device(named: device).inventory != nil else {
            throw InputError("\(device) doesn't tell its data", "see `poise doctor`")
        }
        try await remove(rows, of: table, site, keepsFiles: keepsFiles)
        return true
    }
}
