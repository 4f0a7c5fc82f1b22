import ArgumentParser
import Glibc
import Runtime

/// The option of commands that need the operator's key.
package struct OperatorOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "The file of the operator's key (POISE_OPERATOR_KEY; default \(OperatorKeyFile.defaultPath)).",
            valueName: "file"))
    var operatorKey: String?

    package init() {}

    package func file(_ common: CommonOptions) throws -> OperatorKeyFile {
        OperatorKeyFile(
            path: try common.settings().string("operator-key", flag: operatorKey, default: OperatorKeyFile.defaultPath))
    }
}

/// `operator create`, of `planner` and of `poise`.
package struct CreateKeyCommand: ParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "create", abstract: "Create a key and print its public half.")

    @OptionGroup var options: OperatorOptions
    @OptionGroup var common: CommonOptions

    package init() {}

    package func run() throws {
        let file = try options.file(common)
        let key = try file.create().publicKey
        print(key)
        let advice =
            "The secret half is in \(file.path). Keep a copy of it.\nStart each node with POISE_OPERATOR=\(key)\n"
        _ = write(STDERR_FILENO, advice, advice.utf8.count)
    }
}

/// `operator show`, of `planner` and of `poise`.
package struct ShowKeyCommand: ParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "show", abstract: "Print the key's public half, for POISE_OPERATOR.")

    @OptionGroup var options: OperatorOptions
    @OptionGroup var common: CommonOptions

    package init() {}

    package func run() throws { print(try options.file(common).read().publicKey) }
}
