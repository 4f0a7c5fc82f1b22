import Contracts
import Testing

@testable import MigratorCore

@Suite struct ImageKeepingTests {
    private let nodes = (1...4).map { NodeID(unchecked: [UInt8](repeating: $0, count: 32)) }

    /// What each device that answers decides.
    private func decisions(_ image: NeededImage, _ reports: [NodeID: ArchiveReport]) -> [NodeID: ImageKeeping] {
        let all = Dictionary(uniqueKeysWithValues: nodes.map { ($0, reports[$0]) })
        return Dictionary(
            uniqueKeysWithValues: reports.keys.map { ($0, ImageKeeping(image, here: $0, nodes: nodes, reports: all)) })
    }

    /// Tries all states of four devices: silent, empty, with the archive, unable to get it, full, and full with the archive.
    @Test(arguments: ["web:1", "db:2"]) func anotherDeviceKeepsItAndTheLastArchiveStays(_ name: String) {
        let image = NeededImage(name: name, nodes: [nodes[0]])
        let states: [ArchiveReport?] = [
            nil, ArchiveReport(), ArchiveReport(kept: [image.key]), ArchiveReport(declined: [image.key]),
            ArchiveReport(hasRoom: false), ArchiveReport(kept: [image.key], hasRoom: false),
        ]
        for number in 0..<6 * 6 * 6 * 6 {
            let chosen = [number % 6, number / 6 % 6, number / 36 % 6, number / 216]
            let reports = Dictionary(uniqueKeysWithValues: zip(nodes, chosen.map { states[$0] })).compactMapValues(
                \.self)
            let decided = decisions(image, reports)
            if chosen.dropFirst().contains(where: [1, 2].contains) {
                let keepers = decided.filter { $0.value == .keep(isAlone: false) }.map(\.key)
                #expect(keepers.count == 1 && keepers != [nodes[0]], "\(chosen)")
            } else if chosen[0] != 0 {
                #expect(
                    (decided[nodes[0]] == .keep(isAlone: true)) == chosen.dropFirst().contains { $0 != 0 }, "\(chosen)")
            }
            let holders = reports.filter { !$0.value.kept.isEmpty }.keys
            #expect(holders.isEmpty || holders.contains { decided[$0] != .spare }, "\(chosen)")
        }
    }

    @Test func aDeviceAsksOnlyThoseBeforeIt() {
        let image = NeededImage(name: "web:1")
        let order = ImageKeeping.order(of: nodes, for: image)
        let own: [NodeID: ArchiveReport?] = [order[0]: ArchiveReport()]
        #expect(ImageKeeping(image, here: order[0], nodes: nodes, reports: own) == .keep(isAlone: false))
        #expect(ImageKeeping(image, here: order[2], nodes: nodes, reports: [:]) == .ask(order[0]))
        #expect(ImageKeeping.order(of: nodes.filter { $0 != order[1] }, for: image) == order.filter { $0 != order[1] })
    }
}
