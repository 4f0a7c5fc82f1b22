import ArgumentParser
import Glibc
import Runtime

/// Runs `simulate placement`, a program of the build that is not installed on nodes.
struct SimulateCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "simulate",
        abstract: "Compare placement strategies on a simulated site. Works in a checkout of Poise.")

    @Argument(parsing: .captureForPassthrough, help: "The options of `simulate placement`.") var options: [String] = []

    func run() throws {
        guard let path = realpath("/proc/self/exe", nil) else { throw InputError("/proc is missing", "mount it") }
        let own = String(cString: path)
        let simulator = own.split(separator: "/").dropLast().reduce("") { "\($0)/\($1)" } + "/simulate"
        let arguments: [String] = [simulator, "placement"] + options
        var pointers = arguments.map { strdup($0) } + [nil]
        execv(simulator, &pointers)
        throw InputError(
            "the simulator is not installed here",
            "run `make build` in a checkout of Poise, then `.build/release/planner simulate`")
    }
}
