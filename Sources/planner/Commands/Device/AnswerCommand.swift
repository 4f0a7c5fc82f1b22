import ArgumentParser
import Compose
import Contracts
import Runtime
import Transport

/// Tells the installer what it needs to know, in lines or by the exit status. The scripts of version 0.3 ask it too,
/// when a device goes back to that.
struct AnswerCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "answer", abstract: "Answer a question of the installer.", shouldDisplay: false)

    /// See ``ClusterFacts``.
    enum Question: String, ExpressibleByArgument {
        /// Of the device NAME, which is this one.
        case member, present, held, movable
        /// The names of all devices; the addresses of the others.
        case devices, addresses
        /// `APP DEVICE` for all apps, or those of the project NAME.
        case apps
        /// Of the project NAME.
        case elsewhere
        /// `APP DEVICE ADDRESS` for the app that the user means by NAME.
        case app
        /// What is wrong with the service NAME.
        case complaints
        /// Fails until migrator has tried a checkpoint. Then it prints what went wrong.
        case selfTest = "self-test"
        /// The body of `GET /placement/latest` with all apps, for a backup.
        case placement
        /// See ``ProjectFacts``. NAME is the folder.
        case project
        /// `PATH PIN` from the first line of `gossip share`, on standard input.
        case share
        /// The commands and the keys of Compose files as JSON, for scripts/reference.
        case tables
    }

    private struct Tables: Encodable {
        var commands = CommandTable.all
        var daily = CommandTable.daily
        var differences = ComposeDifferences()
        var keys = ComposeFile.keyTables
    }

    @Argument var question: Question
    @Argument var name = ""
    @OptionGroup var common: CommonOptions

    func run() async throws {
        guard let lines = try await answer(try ClusterFacts(common)) else { throw ExitCode.failure }
        for line in lines { print(line) }
    }

    /// Nil for no.
    private func answer(_ facts: ClusterFacts) async throws -> [String]? {
        func yes(_ isTrue: Bool) -> [String]? { isTrue ? [] : nil }
        switch question {
        case .member: return yes(try await facts.isMember(name))
        case .present: return yes(try await facts.isPresent(name))
        case .held: return yes(try await facts.isClone())
        case .movable: return yes(try await facts.movesRunningApps(name))
        case .devices: return try await facts.devices()
        case .addresses: return try await facts.peers().map(\.host)
        case .apps: return try await facts.apps(of: name.isEmpty ? nil : name).map { "\($0.name) \($0.device ?? "")" }
        case .elsewhere: return try await facts.dataElsewhere(of: name)
        case .app:
            let app = try await facts.app(named: name)
            return ["\(app.name) \(app.device ?? "") \(await facts.address(of: app) ?? "")"]
        case .complaints:
            return try await LocalClient(name, common).health().complaints.map { "\($0.check): \($0.text)" }
        case .selfTest:
            let check = try await LocalClient("migrator", common).health().checks["checkpoints"]
            return check?.status == .warn ? [check?.output ?? ""] : yes(check == HealthCheck(.pass))
        case .placement: return [String(decoding: try await facts.placement(), as: UTF8.self)]
        case .project: return try ResolvedProject("-").facts(folder: name).lines
        case .share:
            let line = try JSON.decode([String: String].self, from: Array((readLine() ?? "").utf8))
            return line["address"].flatMap { path in line["pin"].map { ["\(path) \($0)"] } }
        case .tables: return [try JSON.pretty(Tables())]
        }
    }
}
