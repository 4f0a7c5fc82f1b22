import ArgumentParser
import Contracts
import Glibc
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

struct WebCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "web", abstract: "Open the dashboard, the cluster's web UI.",
        discussion: """
            Prints a link and its QR code. The first browser that opens the link can see the dashboard of every node \
            for 30 days. With --act the browser can also move, drain, restart, stop and update, with a key that never \
            leaves the browser.

            The browser will warn that it doesn't know the certificate, until you install the CA certificate from the \
            bottom of the dashboard. You can compare its fingerprint with the printed one.
            """)

    private static let pagePort = 7703

    @Option(help: ArgumentHelp("What the browser is called, for --list and --revoke.", valueName: "name"))
    var name: String?
    @Option(help: ArgumentHelp("This node's address or name, as the browser reaches it.", valueName: "address"))
    var address: String?
    @Option(help: "For how many days the browser is let in.") var days: Int?
    @Option(
        help: ArgumentHelp(
            "Let the browser order this, too: move, drain, restart, stop, update or all. It needs the operator's key.",
            valueName: "what"))
    var act: String?
    @Flag(help: "Print a token for a program, such as Prometheus, instead of a link.") var token = false
    @Flag(help: "List the browsers and programs that may see the cluster.") var list = false
    @Option(help: ArgumentHelp("End the access of this browser or program.", valueName: "name")) var revoke: String?
    @Flag(help: "Print JSON.") var json = false
    @Option(help: .hidden) var port: Int?
    @Option(help: .hidden) var minutes: Int?
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions

    func validate() throws {
        guard days.map({ (1...366).contains($0) }) ?? true else { throw ValidationError("--days is 1 to 366.") }
        guard port.map({ (1...65_535).contains($0) }) ?? true else { throw ValidationError("--port is 1 to 65535.") }
        guard minutes.map({ (1...1_440).contains($0) }) ?? true else {
            throw ValidationError("--minutes is 1 to 1440.")
        }
        _ = try actions()
    }

    private func actions() throws -> Delegation.Actions? {
        guard let act else { return nil }
        var actions = Delegation.Actions()
        for word in act.split(separator: ",") {
            if word == "all" { return Delegation.Actions(Delegation.Actions.named.map(\.action)) }
            guard let found = Delegation.Actions.named.first(where: { $0.name == word }) else {
                throw ValidationError(
                    "--act is move, drain, restart, stop, update or all, or several of them with commas.")
            }
            actions.insert(found.action)
        }
        return actions
    }

    func run() async throws {
        let planner = try SiteClient(common)
        if list { return try await showAll(planner) }
        if let revoke { return try await end(revoke, planner) }
        let client = try actions().map { _ in try OperatorClient(operatorOptions, common) }
        // planner serves the dashboard all the time, but the firewall may not let browsers in yet.
        if CommandFolder.isOnDevice {
            try CommandFolder.hostStep(["open-port", "\(Self.pagePort)", "browsers reach the dashboard", "always"])
                .run()
        }
        let name = self.name ?? (token ? "program" : "browser") + "-\(Hex.encode(Entropy.bytes(2)))"
        let wish = ViewerRequest(
            name: name, minutes: minutes ?? (days ?? (token ? 366 : 30)) * 1_440, isProgram: token)
        let answer = try await planner.admit(wish)
        let page = "https://\(await host(planner)):\(answer.page.port)/"
        if json {
            struct Output: Encodable { var name, url, secret: String }
            print(
                try JSON.pretty(
                    Output(name: name, url: token ? page : "\(page)#\(answer.secret)", secret: answer.secret)))
        } else if token {
            Console.show(
                "\(name) can read \(page)metrics and \(page)things with this token for \(Self.time(wish.minutes)):")
            print(answer.secret)
        } else {
            show("\(page)#\(answer.secret)", name, wish.minutes, answer.page.fingerprint)
        }
        if let client, let actions = try actions() { try await delegate(actions, to: name, wish.minutes, client) }
    }

    /// Only this device can open its links. So they can have the site's address only while that is here.
    private func host(_ planner: SiteClient) async -> String {
        var address: String {
            self.address ?? (CommandFolder.isOnDevice ? Installation.addresses.first : nil) ?? "localhost"
        }
        guard let head = try? await planner.head(), let site = head.address, let holder = head.addressHolder else {
            return address
        }
        let here = try? await planner.placement().here
        if head.members.contains(where: { $0.id == here && $0.name == holder }) { return "\(site)" }
        if !json {
            Console.show("For a link to the virtual IP, which outlasts this device, run this on \(holder).")
        }
        return address
    }

    private func show(_ link: String, _ name: String, _ minutes: Int, _ fingerprint: String) {
        Console.show(
            "Open this link within an hour. The first browser that opens it can see the cluster for "
                + "\(Self.time(minutes)), as \(name):"
        )
        print(link)
        // With --act the command goes on, and the link may go into a pipe.
        fflush(nil)
        if isatty(STDOUT_FILENO) == 1, let code = try? BundledProgram.qrencode.run("-t", "UTF8", "-m", "2", link) {
            Console.show(code)
        }
        Console.show("The browser will warn. The certificate's fingerprint is \(fingerprint)")
    }

    private static func time(_ minutes: Int) -> String {
        switch minutes {
        case ..<2: "a minute"
        case ..<120: "\(minutes) minutes"
        case ..<2_880: "\(minutes / 60) hours"
        default: "\(minutes / 1_440) days"
        }
    }

    /// Waits until the browser has made its key, and gives it the rights.
    private func delegate(_ actions: Delegation.Actions, to name: String, _ minutes: Int, _ client: OperatorClient)
        async throws
    {
        Console.show(
            "Waiting until it is opened, to let it \(actions.names.joined(separator: ", ")). Ctrl-C ends this.")
        while true {
            if let key = try await client.planner.key(ofViewer: name) {
                let head = try await client.head()
                let expires = (head.now ?? head.time) + Int64(minutes) * 60_000
                try await client.send(
                    .delegate(Delegation(key: key, name: name, actions: actions, expires: expires)), for: head)
                return Console.show("\(name) can \(actions.names.joined(separator: ", "))")
            }
            try await Task.sleep(for: .seconds(1))
        }
    }

    private func takeRights(from keys: [PublicKey], _ name: String) async throws {
        let client = try OperatorClient(operatorOptions, common)
        for key in keys {
            let head = try await client.head()
            try await client.send(.delegate(Delegation(key: key, name: name, actions: [], expires: 0)), for: head)
        }
    }

    private func showAll(_ planner: SiteClient) async throws {
        let viewers: [Viewer] = try await planner.viewers()
        // It was shut out by an earlier version, or on a device without the operator's key.
        for key in try await planner.delegations()
        where key.name != Delegation.automation && !viewers.contains(where: { $0.name == key.name }) {
            let name = Table.printable(key.name)
            Console.show("warning: \(name) can't see the cluster, but still has rights: `poise web --revoke` ends them")
        }
        if json { return print(try JSON.pretty(viewers)) }
        let now = WallClock.nowMilliseconds()
        let rows = viewers.map { [$0.name, Self.time(Int(($0.expires - now) / 60_000) + 1)] }
        print(viewers.isEmpty ? "no browser or program may see the cluster" : Table(["NAME", "FOR"], rows).text)
    }

    private func end(_ name: String, _ planner: SiteClient) async throws {
        let rights: [Delegation.Holder] = try await planner.delegations()
        let keys = rights.filter { $0.name == name }.map(\.key)
        do { try await planner.revoke(viewer: name) } catch let problem as Problem
            where problem.status == 404 && !keys.isEmpty
        {
            // It was shut out before, where the operator's key isn't.
        }
        print("\(name) can't see the cluster any more")
        guard !keys.isEmpty else { return }
        do { try await takeRights(from: keys, name) } catch {
            Console.show("but its key can still give orders. Run this again on a device with the operator's key:")
            throw error
        }
    }
}
