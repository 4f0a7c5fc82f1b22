import ArgumentParser
import Runtime
import Simulation
import Transport

/// `simulate idle-figures`.
struct IdleFiguresCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "idle-figures",
        abstract: "Measure what a quiet site without apps costs each device.",
        discussion:
            "The cores of monitor, gossip, consensus and planner run with their defaults. 1000 devices need some gigabytes of memory."
    )

    @Option(help: "How many devices; several sizes with commas.") var devices = "30,300,1000"
    @Option(help: "Simulated minutes that are measured, 1 to 1000.") var minutes = 3
    @Flag(help: "Print JSON.") var json = false

    func run() throws {
        guard (1...1_000).contains(minutes) else {
            throw ValidationError("--minutes is \(minutes): allowed are 1 to 1000")
        }
        let sizes = try devices.split(separator: ",").map { text in
            guard let size = Int(text), (1...1_000).contains(size) else {
                throw ValidationError("--devices has \"\(text)\": allowed are 1 to 1000")
            }
            return size
        }
        let figures = try sizes.map { size in
            if !json { print("… Simulating \(size) devices") }
            guard let costs = SimulatedSite.idleCosts(devices: size, minutes: minutes) else { throw BrokenRule() }
            return costs
        }
        if json { return print(try JSON.pretty(figures)) }
        let rows = figures.map { costs in
            let rates = [costs.bytes, costs.signaturesMade, costs.signaturesChecked, costs.blocks]
            return ["\(costs.devices)"] + rates.map { "\(($0 * 100).rounded() / 100)" } + ["\(costs.peers)"]
        }
        print(Table(["DEVICES", "BYTES/S", "SIGNED/S", "CHECKED/S", "BLOCKS/MIN", "MOST PEERS"], rows).text)
    }
}
