import ArgumentParser
import Contracts
import Glibc
import PlannerCommands
import Runtime

/// A command that asks the services through their sockets. The program `planner` has the same ones.
struct ClusterCommand {
    /// The hidden command of `poise` that runs one of them as a step of another.
    static let stepVerb = "cluster-step"
    /// The exit status of a backup or restore that lacks some data.
    static let incomplete: Int32 = 3

    /// As `planner` takes them, such as `submit` for `up`.
    let words: [String]

    init(_ words: [String]) { self.words = words }
    init(_ words: String...) { self.words = words }

    /// In a process of its own, whose streams the caller can choose.
    var program: Program { Program([CommandFolder.installedCommand, Self.stepVerb] + words) }

    /// Runs it in this process.
    ///
    /// - Throws: its ``Status``, after it has told the user what is wrong.
    func run() async throws {
        guard let type = CommandTable.commands.first(where: { $0.target == ["planner", words.first] })?.type else {
            throw Failure("there is no step \(Table.printable(words.first ?? ""))")
        }
        defer { fflush(nil) }
        do {
            var command = try type.parseAsRoot(Array(words.dropFirst()))
            if var asynchronous = command as? any AsyncParsableCommand {
                try await asynchronous.run()
            } else {
                try command.run()
            }
        } catch {
            let (status, text) = (type.exitCode(for: error), Self.message(for: error, of: type))
            if !text.isEmpty { status.isSuccess ? Terminal.say(text) : Terminal.warn(text) }
            if error is Problem || error is DecodingError { await Self.noteOtherVersion() }
            try Status.check(status.rawValue)
        }
    }

    /// It names the command as the user has typed it.
    private static func message(for error: any Error, of type: any ParsableCommand.Type) -> String {
        let (own, verb) = (type._commandName, Environment["POISE_COMMAND"] ?? type._commandName)
        var text = PoiseCommand.message(type.fullMessage(for: error))
        // The command doesn't know the flags that `poise` reads itself.
        if let unknown = text.prefixMatch(of: #/Error: Unknown option '(--[^']*)'.*/#),
            let suggestion = Help.suggestion(for: String(unknown.1), of: verb)
        {
            text.replaceSubrange(unknown.range, with: "Error: Unknown option '\(unknown.1)': \(suggestion)")
        }
        return text.replacing("\nUsage: planner ", with: "\nUsage: ")
            .replacing("\nUsage: \(own)", with: "\nUsage: poise \(verb)").replacing(
                "See '\(own)", with: "See 'poise \(verb)")
    }

    /// A service may have another version than the command, during an update or by a setting.
    private static func noteOtherVersion() async {
        guard let version = try? await Installation.facts.version(of: "planner"), version != poiseVersion else {
            return
        }
        Terminal.warn(
            "note: this command has version \(poiseVersion), and planner has \(Table.printable(version)). "
                + "If an update of Poise was interrupted, start its installer again")
    }
}
