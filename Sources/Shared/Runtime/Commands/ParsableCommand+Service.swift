import ArgumentParser
import Glibc

extension AsyncParsableCommand {
    /// Runs the command line of a service, as ArgumentParser's own `main` does. But a mistake gets no line of usage,
    /// which would name the service: people type its commands as those of `poise`.
    public static func runCommandLine() async {
        do {
            var command = try parseAsRoot()
            if var asynchronous = command as? any AsyncParsableCommand {
                try await asynchronous.run()
            } else {
                try command.run()
            }
        } catch {
            guard exitCode(for: error) == .validationFailure else { exit(withError: error) }
            let text = "Error: \(message(for: error))\n  --help lists the options.\n"
            _ = write(STDERR_FILENO, text, text.utf8.count)
            Glibc.exit(ExitCode.validationFailure.rawValue)
        }
    }
}
