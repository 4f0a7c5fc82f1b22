import ArgumentParser
import Glibc

/// The command `poise` has the commands of all services, and people who use it have no program `planner`. For a command that it starts,
/// it sets `POISE_COMMAND` to the word that the user has typed.
public enum PoiseCommand {
    static let typed = getenv("POISE_COMMAND").map { String(cString: $0) }

    /// A message in which the user is told to run `planner apps` or `poise ps`.
    public static func message(_ text: String) -> String {
        guard typed != nil else { return text }
        return [("apps", "ps"), ("submit", "up"), ("health", "doctor"), ("", "")]
            .reduce(text) { $0.replacing("`planner \($1.0)", with: "`poise \($1.1)") }
    }

    /// An error of ArgumentParser, with the command as the user has typed it.
    static func usage(_ text: String, of service: String) -> String {
        guard let typed, let own = CommandLine.arguments.dropFirst().first else { return text }
        // Scripts of version 0.2 set it to `poise`.
        return text.replacing("\(service) \(own)", with: "poise \(typed == "poise" ? own : typed)")
    }
}

extension AsyncParsableCommand {
    /// Runs the command line. As ArgumentParser's own `main`, but errors name the commands that the user has.
    public static func runCommandLine() async {
        // Without a handler, the first process of a container ignores them.
        if PoiseCommand.typed != nil, getpid() == 1 {
            for number in [SIGINT, SIGTERM] { signal(number) { _exit(128 + $0) } }
        }
        do {
            var command = try parseAsRoot()
            if var asynchronous = command as? any AsyncParsableCommand {
                try await asynchronous.run()
            } else {
                try command.run()
            }
        } catch {
            let code = exitCode(for: error)
            var text = PoiseCommand.message(fullMessage(for: error))
            if code == .validationFailure { text = PoiseCommand.usage(text, of: configuration.commandName ?? "") }
            if code.isSuccess, !text.isEmpty { print(text) }
            if !code.isSuccess, !text.isEmpty { _ = write(STDERR_FILENO, text + "\n", text.utf8.count + 1) }
            Glibc.exit(code.rawValue)
        }
    }
}
