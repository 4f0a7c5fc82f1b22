import ArgumentParser
import Contracts
import PlannerAPI
import Runtime

/// Tells the installer what it needs to know, in lines or by the exit status.
struct AnswerCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "answer", abstract: "Answer a question of the installer.", shouldDisplay: false)

    enum Question: String, ExpressibleByArgument {
        /// Whether this device, whose name is NAME, is a member, and whether a block has its report.
        case member, present
        /// What is wrong with the service NAME.
        case complaints
        /// Fails until migrator has tried a checkpoint. Then it prints what went wrong.
        case selfTest = "self-test"
    }

    @Argument var question: Question
    @Argument var name = ""
    @OptionGroup var common: CommonOptions

    func run() async throws {
        guard let lines = try await answer() else { throw ExitCode.failure }
        for line in lines { print(line) }
    }

    /// Nil for no.
    private func answer() async throws -> [String]? {
        func yes(_ isTrue: Bool) -> [String]? { isTrue ? [] : nil }
        switch question {
        case .member: return yes(try await SiteClient(common).isMember(name))
        case .present: return yes(try await SiteClient(common).isPresent(name))
        case .complaints:
            return try await LocalClient(name, common).health().complaints.map { "\($0.check): \($0.text)" }
        case .selfTest:
            let check = try await LocalClient("migrator", common).health().checks["checkpoints"]
            return check?.status == .warn ? [check?.output ?? ""] : yes(check == HealthCheck(.pass))
        }
    }
}
