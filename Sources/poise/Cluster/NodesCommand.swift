import ArgumentParser
import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

struct NodesCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "nodes",
        abstract: "List the nodes.",
        discussion: """
            A node is present while its reports arrive. An absent or drained node gets no apps, but it can \
            still vote. REACHABLE \
            shows whether this node has received a message from it within five seconds. LOAD and CAPACITY are \
            in thousandths \
            of a core; LOAD includes apps that are about to start there. MEMORY is the use and the total in MiB. \
            The use includes what growing apps will probably take within 90 seconds. ROOM is what a further app can get.
            """)

    @OptionGroup var common: CommonOptions
    @Flag(help: "Print JSON.") var json = false

    func run() async throws {
        let nodes: [NodeStatus] = try await SiteClient(common).nodes()
        if json { return print(try JSON.pretty(nodes)) }
        let rows = nodes.sorted { $0.name < $1.name }.map { node in
            let state = Self.state(of: node)
            let load = node.loadMillicores.map { "\($0)m" } ?? "-"
            let capacity = node.capacityMillicores.map { "\($0)m" } ?? "-"
            // Tenths of a percent, from parts per million.
            let percent = node.score.map { "\($0 / 10_000).\($0 / 1_000 % 10)" } ?? "-"
            let apps = node.apps.joined(separator: " ")
            return [node.name, node.id.short, state, node.reachable ? "yes" : "no", load, capacity, percent]
                + Self.cells(of: node.memory) + [apps]
        }
        print(
            Table(
                ["NODE", "ID", "STATE", "REACHABLE", "LOAD", "CAPACITY", "LOAD %", "MEMORY", "ROOM", "APPS"], rows,
                rightAligned: [4, 5, 6, 7, 8]
            ).text)
        let voters = nodes.filter { $0.voter != false }.map(\.name).sorted()
        if voters.count < nodes.count { print("\n\(voters.joined(separator: ", ")): these vote for the cluster.") }
        let fixed = nodes.filter { !$0.movesRunningApps && $0.witness != true }.map(\.name).sorted()
        if !fixed.isEmpty {
            print(
                "\n\(fixed.joined(separator: ", ")): running apps can't move from or to this device. "
                    + "`poise doctor` there says why."
            )
        }
        let late = nodes.filter { $0.siteFormat < SiteFormat.newest && $0.format < SiteFormat.newest }.map(\.name)
            .sorted()
        if !late.isEmpty {
            print(
                "\n\(late.joined(separator: ", ")): an older version of Poise. Some new features wait "
                    + "until it is updated."
            )
        }
    }

    /// For the columns MEMORY and ROOM.
    static func cells(of memory: MemoryStatus?) -> [String] {
        memory.map { ["\($0.used >> 20)/\($0.total >> 20)Mi", "\($0.room >> 20)Mi"] } ?? ["-", "-"]
    }

    static func state(of node: NodeStatus) -> String {
        if node.absent { return "absent" }
        if node.leaving { return "leaving" }
        if node.drained { return "drained" }
        if node.shuttingDown == true { return "shuts down" }
        if node.slow != nil { return "slow" }
        if node.witness == true { return "witness" }
        return node.present ? "present" : "no report yet"
    }
}
