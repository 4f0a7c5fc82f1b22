import ArgumentParser
import Contracts
import Identity
import PlannerAPI
import Runtime
import Transport

/// `poise programs`.
struct ProgramsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "programs", abstract: "Let programs at the MQTT broker order something.",
        discussion: """
            Programs such as Home Assistant see the cluster at the broker POISE_MQTT, or with a token of `poise web \
            --token`. With this they can also restart, stop and start apps, and drain nodes: everybody who may write \
            to the broker or has a token can do it then. Without an argument it says what they can do now.
            """)

    @Argument(
        help: ArgumentHelp(
            "What they may order: drain, restart, stop, several with commas, or none.", valueName: "orders"))
    var orders: String?
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions

    private func actions() throws -> Delegation.Actions {
        var actions = Delegation.Actions()
        for word in (orders ?? "").split(separator: ",") where word != "none" {
            guard let found = Delegation.Actions.named.first(where: { $0.name == word }),
                [.drain, .restart, .stop].contains(found.action)
            else {
                throw ValidationError("programs can order drain, restart and stop, or none.")
            }
            actions.insert(found.action)
        }
        return actions
    }

    func validate() throws { _ = try actions() }

    func run() async throws {
        guard orders != nil else {
            let all: [Delegation.Holder] = try await SiteClient(common).delegations()
            let names = all.first { $0.name == Delegation.automation }?.actions ?? []
            return print(
                names.isEmpty ? "programs can order nothing" : "programs can \(names.joined(separator: " and "))")
        }
        let client = try OperatorClient(operatorOptions, common)
        let head = try await client.head()
        let secret = try await client.secrets().site
        let actions = try actions()
        // Until it is taken back. A century is longer than any device lives.
        let expires = actions.isEmpty ? 0 : head.time + 100 * 366 * 86_400_000
        let rights = Delegation(
            key: secret.automationKey.publicKey, name: Delegation.automation, actions: actions, expires: expires)
        do { try await client.send(.delegate(rights), for: head) } catch let problem as Problem
            where actions.isEmpty && problem.code == "unknown-viewer"
        {
            // They could order nothing before.
        }
        try await client.shareSecret()
        print(
            actions.isEmpty ? "programs can order nothing" : "programs can \(actions.names.joined(separator: " and "))")
    }
}
