import ArgumentParser
import Contracts
import Runtime

struct OperatorCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "operator", abstract: "Create the operator's key, or show its public half.",
        discussion: """
            Only the operator can submit, move and remove apps, invite, drain and dismiss nodes, and change the site's parameters. \
            All nodes know the public half of the key (POISE_OPERATOR). The secret half stays in its file.
            """,
        subcommands: [Create.self, Show.self])

    struct Create: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "create", abstract: "Create a key and print its public half.")

        @OptionGroup var options: OperatorOptions
        @OptionGroup var common: CommonOptions

        func run() async throws {
            let file = try options.file(common)
            let key = try file.create().publicKey
            print(key)
            Console.show("The secret half is in \(file.path). Keep a copy of it.")
            Console.show("Start each node with POISE_OPERATOR=\(key)")
        }
    }

    struct Show: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "show", abstract: "Print the key's public half, for POISE_OPERATOR.")

        @OptionGroup var options: OperatorOptions
        @OptionGroup var common: CommonOptions

        func run() async throws { print(try options.file(common).read().publicKey) }
    }
}
