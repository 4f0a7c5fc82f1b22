import Contracts
import GossipCore
import Machine
import Testing

/// One gossip whose disk finishes a write only when the test says so.
@Suite struct SlownessTests {
    private struct Device {
        var machine: GossipMachine
        var now: Int64 = 0
        var hasMonitor = true

        init(format: UInt32 = SiteFormat.newest) throws {
            let (sequences, ledger) = GossipMachine.initialRecords
            machine = try GossipMachine(
                key: GossipNetwork.key(0), configuration: GossipConfiguration(name: "pi0", site: "attic"),
                sequences: sequences, ledger: ledger, epoch: 1)
            step(.formats(newest: SiteFormat.newest, ofSite: format))
            step(.advertise(gossip: "10.0.0.1:7700", migrator: "10.0.0.1:7701", migratorKey: .zero))
            step(.started)
            step(.stored)
        }

        @discardableResult
        mutating func step(_ kind: GossipEvent.Kind) -> [GossipEffect] { machine.step(GossipEvent(now: now, kind)) }

        /// The loads in the reports of so many seconds.
        mutating func run(seconds: Int) throws -> [LoadMatrix] {
            var loads: [LoadMatrix] = []
            for _ in 0..<seconds {
                now += 1_000
                if hasMonitor { step(.load(GossipNetwork.sample(now))) }
                for case .deliver(let line) in step(.timer(.report)) {
                    loads.append(try Report(encoded: line.message.payload.bytes).load)
                }
            }
            return loads
        }

        mutating func publish(_ kind: MessageKind) -> [GossipEffect] {
            step(.publish(RequestID(1), PublishRequest(kind: kind, payload: [1])))
        }
    }

    private func problem(_ effects: [GossipEffect]) -> String? {
        for case .answer(_, .problem(let problem)) in effects { return problem.code }
        return nil
    }

    @Test func reportsGoOnUntilAWriteHasWaitedForFiveMinutes() throws {
        var device = try Device()
        #expect(device.publish(.status).map(\.isWrite) == [true], "its number is not stored yet")
        let causes = try device.run(seconds: 400).map(\.slowness?.causes)
        #expect(causes.prefix(4).allSatisfy { $0 == nil })
        #expect(causes.dropFirst(4).dropLast().allSatisfy { $0 == [.disk] })
        #expect(causes.count == 300 && causes.last == [.failedDisk, .disk])
        #expect(problem(device.publish(.transaction)) == "disk-busy")
        #expect(device.step(.stored).contains { if case .answer(_, .published) = $0 { true } else { false } })
        #expect(try device.run(seconds: 11).map(\.slowness?.causes).suffix(3) == [[.disk], nil, nil])
    }

    @Test func aDeviceWhoseDiskStallsTakesNoPartInElections() throws {
        var device = try Device()
        device.step(.diskStalled(3_000))
        #expect(try device.run(seconds: 1).first?.slowness?.causes == [.disk])
        #expect(problem(device.publish(.election)) == "disk-busy")
    }

    @Test func aRefusedWriteIsToldInOneLastReport() throws {
        var device = try Device()
        _ = try device.run(seconds: 2)
        #expect(device.step(.diskFailed).count { if case .deliver = $0 { true } else { false } } == 1)
        #expect(try device.run(seconds: 5).isEmpty)
    }

    @Test func whatWaitsForTheDiskIsLimited() throws {
        var device = try Device()
        for _ in 0..<GossipLimits.heldForDisk { #expect(problem(device.publish(.status)) == nil) }
        #expect(problem(device.publish(.status)) == "disk-busy")
        #expect(try device.run(seconds: 1).count == 1, "reports need no write")
    }

    /// Only by such reports does a cluster of an earlier release learn that it can raise its format.
    @Test(arguments: SiteFormat.first...SiteFormat.newest) func reportsFitTheClustersFormat(format: UInt32) throws {
        var device = try Device(format: format)
        _ = try device.run(seconds: 2)
        device.hasMonitor = false
        let loads = try device.run(seconds: 100)
        #expect(loads.count == 100 && loads.allSatisfy { $0.encodedFormat <= format })
    }

    @Test func withoutSamplesTheLastLoadIsRepeated() throws {
        var device = try Device()
        _ = try device.run(seconds: 2)
        device.hasMonitor = false
        let loads = try device.run(seconds: 100)
        #expect(loads.count == 100 && loads.last?.slowness?.causes == [.docker])
        #expect(loads.last?.timestamp == device.now)
    }
}
