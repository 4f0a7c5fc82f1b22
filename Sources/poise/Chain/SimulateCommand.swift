import ArgumentParser
import Runtime

/// Runs `simulate placement`, a program of the build that is not installed on nodes.
struct SimulateCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "simulate",
        abstract: "Compare placement strategies on a simulated site. Works in a checkout of Poise.")

    @Argument(parsing: .allUnrecognized, help: "The options of `simulate placement`.") var options: [String] = []

    func run() throws {
        let simulator = "\(Files.resolved("/proc/self/exe").folder)/simulate"
        guard Files.isFile(simulator) else {
            throw InputError(
                "the simulator is not installed here",
                "run `make build` in a checkout of Poise, then `.build/release/poise simulate`")
        }
        try Program([simulator, "placement"] + options).replaceThisProcess()
    }
}
