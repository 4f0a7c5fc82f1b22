import ArgumentParser
import Compose
import Contracts
import Glibc
import Identity
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

struct DomainCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "domain", abstract: "Get certificates for your own domain, without an open port.",
        discussion: """
            The cluster's proxy proves to Let's Encrypt through your DNS provider that you own the domain (DNS-01), \
            and gets a wildcard certificate. Names in the domain are private, unless their app has the label \
            `poise.web.public: on`.
            """,
        subcommands: [List.self, Add.self, Remove.self], defaultSubcommand: List.self)

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list", abstract: "List the domains.", aliases: ["ls"])

        @Flag(help: "Print JSON.") var json = false
        @OptionGroup var common: CommonOptions

        func run() async throws {
            let domains = try await SiteClient(common).specification(of: WebProxy.name).map(WebProxy.domains) ?? []
            if json { return print(try JSON.pretty(domains)) }
            print(
                domains.isEmpty
                    ? "The cluster has no domain: see poise domain add --help" : domains.joined(separator: "\n"))
        }
    }

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add", abstract: "Add a domain, or replace its DNS token.",
            discussion: """
                It reads the provider's variables from standard input, one NAME=value in each line, such as \
                DUCKDNS_TOKEN=…. The manual of lego lists the providers and their variables. With this command you \
                accept the terms of Let's Encrypt. If no certificate is issued, the cluster stays as it was.
                """)

        @Argument(help: "Such as example.org. The certificate is also for *.example.org.") var domain: String
        @Option(help: ArgumentHelp("The DNS provider as lego names it, such as duckdns.", valueName: "name"))
        var provider: String
        @Option(help: ArgumentHelp("For your account at Let's Encrypt.", valueName: "address")) var email: String
        @Option(help: ArgumentHelp("Wait at most this long for the certificate.", valueName: "seconds")) var timeout =
            600
        @OptionGroup var options: OperatorOptions
        @OptionGroup var common: CommonOptions

        func run() async throws {
            try ProxyDomain.check(provider: provider)
            let client = try OperatorClient(options, common)
            var lines: [String] = []
            let isTerminal = isatty(STDIN_FILENO) == 1
            while let line = isTerminal ? Console.secret("NAME=value, or Enter at the end") : readLine() {
                if isTerminal, line.isEmpty { break }
                lines.append(line)
            }
            let new = try ProxyDomain(domain, provider: provider, email: email, variables: lines)
            let earlier = try await client.planner.specification(of: WebProxy.name)
            let names = try await client.planner.placement().apps.map(\.specification)
                .filter { $0.labels[WebName.publicLabel] != "on" }.flatMap(\.webNames).filter {
                    $0.isInDomain(new.name)
                }
            let began = WallClock.nowMilliseconds()
            try await client.changeDomains(timeout: timeout) { files in
                files.filter { $0.path != new.file.path } + [new.file]
            }
            Console.show("asking for a certificate for \(new.name) and *.\(new.name); DNS may take some minutes")
            if let failure = try await failure(of: new, since: began, client) {
                let undo: Order.Action =
                    earlier.map { .submit([SubmittedApp(specification: $0)]) } ?? .remove(app: WebProxy.name)
                try await client.sendAfterMove(undo, for: try await client.head())
                throw InputError(
                    "there is no certificate for \(new.name), and nothing was changed: \(Table.printable(failure))",
                    ProxyDomain.remedy(for: failure))
            }
            print(
                "\(new.name) has a certificate. Let its names resolve to the virtual IP, "
                    + "and use them in `poise.web`"
            )
            Console.show(
                "note: many routers drop private addresses from the answers of public DNS. If the names don't resolve "
                    + "at home, add \(new.name) to the exceptions of your router's DNS rebind protection")
            if !names.isEmpty {
                Console.show("note: these names are private: \(names.map(\.host).joined(separator: ", "))")
            }
        }

        /// Reads the proxy's log.
        private func failure(of domain: ProxyDomain, since: Int64, _ client: OperatorClient) async throws -> String? {
            let end = ContinuousClock.now + .seconds(timeout)
            while .now < end {
                var text = ""
                try? await client.migrator.frames("GET", "/logs?apps=\(WebProxy.name)&since=\(since / 1_000 - 600)") {
                    frames in
                    for frame in frames where frame.kind == .output {
                        text += String(decoding: frame.logged.1, as: UTF8.self)
                    }
                }
                if let result = domain.result(in: text) { return result.isEmpty ? nil : result }
                try await Task.sleep(for: .seconds(2))
            }
            return "it took more than \(timeout) s"
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove", abstract: "Remove a domain that no private name uses.", aliases: ["rm"])

        @Argument(help: "The domain.") var domain: String
        @OptionGroup var options: OperatorOptions
        @OptionGroup var common: CommonOptions

        func run() async throws {
            let client = try OperatorClient(options, common)
            let name = domain.lowercased()
            let domains = try await client.planner.specification(of: WebProxy.name).map(WebProxy.domains) ?? []
            guard domains.contains(name) else {
                throw InputError(
                    "the cluster has no domain `\(Table.printable(String(name.prefix(80))))`", "see `poise domain list`"
                )
            }
            for app in try await client.planner.apps() {
                guard let own = try await client.planner.specification(of: app.name),
                    own.labels[WebName.publicLabel] != "on",
                    let used = own.webNames.first(where: { $0.isInDomain(name) })
                else { continue }
                throw InputError(
                    "\(used.host) of \(app.name) would become public", "change its label `poise.web` first")
            }
            try await client.changeDomains(timeout: 120) { $0.filter { $0.path != WebProxy.domainFolder + name } }
            print("removed \(name)")
        }
    }
}

/// One of the user's own domains, as the proxy's start script reads it.
struct ProxyDomain {
    let name: String
    let file: AppFile
    /// Tells this attempt's line in the log from those of earlier ones.
    private let attempt: String
    private static let otherProvider =
        "delegate a subdomain to another provider, such as desec, and add that subdomain. Or use a name at duckdns"

    /// - Throws: ``InputError`` if Debian's lego has this provider, but can't succeed with it.
    static func check(provider: String) throws(InputError) {
        guard provider == "hetzner" else { return }
        throw InputError(
            "the proxy's lego knows only Hetzner's old DNS API, which was shut down in May 2026", otherProvider)
    }

    /// What to do about an error of lego. Its manual also lists the providers that Debian's build leaves out.
    static func remedy(for failure: String) -> String {
        failure.contains("unrecognized DNS provider")
            ? "check the provider's name. Debian's build of lego lacks some, such as cloudflare: then \(otherProvider)"
            : "check the provider's variables, and that the devices reach the internet"
    }

    /// - Parameter variables: lines of `NAME=value`.
    init(_ text: String, provider: String, email: String, variables: [String]) throws {
        guard let host = WebName("\(text.trimmingPrefix("*.")):443"), !host.isPrivate, !host.host.isEmpty else {
            throw InputError(
                "`\(Table.printable(String(text.prefix(80))))` is no public domain", "write one such as example.org")
        }
        name = host.host
        attempt = Hex.encode(Entropy.bytes(8))
        guard email.split(separator: "@").count == 2 else {
            throw InputError("--email is no address", "write one such as you@example.org")
        }
        let given = try ComposeVariables.read(variables.joined(separator: "\n"), known: [:])
        guard !given.isEmpty, given.allSatisfy({ $0.value != nil }) else {
            throw InputError(
                "the provider's variables are missing", "give lines such as DUCKDNS_TOKEN=… on standard input")
        }
        let pairs =
            given.map { ($0.name, $0.value ?? "") } + [("PROVIDER", provider), ("EMAIL", email), ("ATTEMPT", attempt)]
        guard pairs.allSatisfy({ $0.0.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_") } }) else {
            throw InputError("a variable's name is not valid", "write lines such as DUCKDNS_TOKEN=…")
        }
        let script = pairs.map { "export \($0)='\($1.replacing("'", with: "'\\''"))'\n" }.joined()
        file = AppFile(path: WebProxy.domainFolder + name, content: Array(script.utf8), mode: 0o600)
    }

    /// - Returns: the error, which is empty after a success; nil if the log has no result yet.
    func result(in log: String) -> String? {
        let mark = "certificate of \(name) (\(attempt)): "
        let text = log.split(separator: "\n").last { $0.hasPrefix(mark) }?.dropFirst(mark.count)
        return text.map { $0 == "ok" ? "" : String($0) }
    }
}

extension OperatorClient {
    /// Returns when the proxy runs with them.
    fileprivate func changeDomains(timeout: Int, _ change: ([AppFile]) -> [AppFile]) async throws {
        let secret = try await secrets().site
        let proxy = try await SiteProxy.next(planner, secret, domains: change)
        let images = ImageChoice(planner: planner, migrator: migrator, isNewest: false)
        let apps = try await images.identify([secret.encrypt(proxy)], isComplete: true)
        try await shareSecret()
        var progress = SubmissionProgress(self, timeout: .seconds(timeout))
        try await progress.submit(apps.map { Submission(specification: $0) }, retries: true)
        try await progress.waitUntilRunning(meanwhile: {})
    }
}
