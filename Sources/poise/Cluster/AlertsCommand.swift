import ArgumentParser
import Contracts
import Identity
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

/// `poise alerts`.
struct AlertsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "alerts", abstract: "Send notifications when something is wrong.",
        discussion: """
            The devices send one message when a problem begins and one when it is over: to ntfy, Gotify, a webhook or \
            by e-mail. If a device fails, another device reports that.

            \(AlertAddress.forms)
            """,
        subcommands: [Add.self, Remove.self, List.self, Test.self], defaultSubcommand: List.self)

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Send alerts to this address, too.", discussion: AlertAddress.forms)

        @Argument(help: ArgumentHelp("Where alerts go.", valueName: "url")) var address: String
        @OptionGroup var operatorOptions: OperatorOptions
        @OptionGroup var common: CommonOptions

        func run() async throws {
            let new = try AlertAddress(address)
            let book = try await AlertBook(operatorOptions, common)
            var all = book.addresses
            guard !all.contains(new.text) else { return Console.show("\(new.name) gets alerts already") }
            all.append(new.text)
            guard all.count <= Order.alertLimit else {
                throw InputError(
                    "\(Order.alertLimit) addresses get alerts already", "remove one: poise alerts remove URL")
            }
            try await book.replace(by: all)
            print("\(new.name) gets alerts. Try it: sudo poise alerts test")
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Send no more alerts to an address.")

        @Argument(help: ArgumentHelp("The address, or how `list` shows it.", valueName: "url")) var address: String
        @OptionGroup var operatorOptions: OperatorOptions
        @OptionGroup var common: CommonOptions

        func run() async throws {
            let book = try await AlertBook(operatorOptions, common)
            let rest = book.addresses.filter { $0 != address && (try? AlertAddress($0).name) != address }
            guard rest.count < book.addresses.count else {
                throw InputError("`\(address.prefix(80))` gets no alerts", "`sudo poise alerts` lists the addresses")
            }
            try await book.replace(by: rest)
            let count = book.addresses.count - rest.count
            print(count == 1 ? "\(address) gets no more alerts" : "\(count) addresses at \(address) get no more alerts")
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Show what is wrong now, and where alerts go.")

        @Flag(help: "Print JSON.") var json = false
        @OptionGroup var operatorOptions: OperatorOptions
        @OptionGroup var common: CommonOptions

        private struct Output: Encodable {
            var problems: [SiteProblem]
            var addresses: [String]
        }

        func run() async throws {
            let book = try await AlertBook(operatorOptions, common)
            let problems: [SiteProblem] = try await book.client.planner.problems()
            let names = book.addresses.map { (try? AlertAddress($0).name) ?? $0 }
            if json { return print(try JSON.pretty(Output(problems: problems, addresses: names))) }
            for problem in problems { print("\(problem.text)\n  What helps: \(problem.remedy)") }
            if problems.isEmpty { print("nothing is wrong") }
            print(names.isEmpty ? "alerts go nowhere yet: sudo poise alerts add URL" : "alerts go to:")
            for name in names { print("  \(name)") }
        }
    }

    struct Test: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Send a test from this node to all addresses.")

        @Flag(help: "Print JSON.") var json = false
        @OptionGroup var common: CommonOptions

        func run() async throws {
            let results = try await SiteClient(common).testAlerts()
            if json {
                print(try JSON.pretty(results))
            } else {
                for result in results { print("\(result.address): \(result.problem ?? "has taken the message")") }
            }
            if results.contains(where: { $0.problem != nil }) { throw ExitCode.failure }
        }
    }
}

/// The addresses in clear text, which only the operator's commands have.
private struct AlertBook {
    let client: OperatorClient
    let addresses: [String]

    init(_ options: OperatorOptions, _ common: CommonOptions) async throws {
        client = try OperatorClient(options, common)
        let secret = try await client.secrets().site
        let encrypted: [String] = try await client.planner.alertAddresses()
        addresses = encrypted.compactMap { secret.decrypt(text: $0, AlertAddress.context) }
    }

    func replace(by new: [String]) async throws {
        let secret = try await client.secrets().site
        try await client.send(
            .alert(new.map { secret.encrypt(text: $0, AlertAddress.context) }), for: try await client.head())
        try await client.shareSecret()
    }
}
