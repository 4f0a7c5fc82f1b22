import ArgumentParser
import Contracts
import Glibc
import Runtime
import Transport

struct LogsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "logs", abstract: "Show an app's output, on whichever device it runs.",
        discussion: "With --follow it goes on when the app moves to another device.")

    @Argument(help: "The app's name.") var app: String
    @Flag(name: .shortAndLong, help: "Go on with new output until you press Ctrl-C.") var follow = false
    @Option(name: [.customShort("n"), .long], help: ArgumentHelp("Only the last lines.", valueName: "lines"))
    var tail: Int?
    @OptionGroup var common: CommonOptions

    func run() async throws {
        guard AppSpecification.isValid(name: app) else {
            throw ValidationError("`\(app)` can't be the name of an app: `poise ps` lists the apps.")
        }
        let client = try LocalClient("migrator", common)
        var (lines, since) = (tail.map { "&tail=\($0)" } ?? "", 0)
        while true {
            let path = "/apps/\(app)/logs?follow=\(follow)&since=\(since)\(lines)"
            let request = ClientRequest("GET", .unix(client.socket), path, timeout: nil)
            do {
                for try await chunk in try await client.client.stream(request).successful().body {
                    _ = chunk.withUnsafeBytes { write(STDOUT_FILENO, $0.baseAddress, $0.count) }
                }
            } catch let problem as Problem where problem.status != 404 && follow && since > 0 {
                // The app is on its way.
            }
            guard follow else { return }
            // What the next device has written since then.
            (lines, since) = ("", Int(WallClock.nowMilliseconds() / 1_000))
            try await Task.sleep(for: .milliseconds(500))
        }
    }
}
