import Contracts
import Machine
import Testing

@testable import MigratorCore

/// Devices on one cable, whose kernels answer for the address as Linux does.
private struct Cable {
    static let address = IPv4Address("192.168.7.100")!

    var elections: [AddressElection]
    var hasAddress: Set<Int> = []
    /// Only devices in the same part hear each other. One without a part is off.
    var parts: [Int?]
    var now: Int64 = 0
    var lossPercent = 0
    var random: SplitMix64

    init(devices: Int, seed: UInt64) {
        random = SplitMix64(seed: seed)
        parts = Array(repeating: 0, count: devices)
        elections = []
        for index in 0..<devices { elections.append(election(index, at: Int64(random.next(in: 0...300)))) }
    }

    func election(_ index: Int, at time: Int64) -> AddressElection {
        let members = parts.indices.map { IPv4Address(0xC0A8_0701 + UInt32($0)) }
        let setup = AddressElection.Setup(
            address: Self.address, device: members[index], hardware: HardwareAddress([2, 0, 0, 0, 0, UInt8(index)]),
            members: members)
        return AddressElection(setup, at: time)
    }

    var holders: [Int] { parts.indices.filter { parts[$0] != nil && hasAddress.contains($0) } }

    mutating func pass(_ milliseconds: Int64) {
        for _ in 0..<milliseconds / 10 {
            now += 10
            for index in parts.indices where parts[index] != nil { perform(elections[index].tick(at: now), of: index) }
        }
    }

    private mutating func perform(_ effects: [AddressElection.Effect], of sender: Int) {
        for effect in effects {
            switch effect {
            case .take: hasAddress.insert(sender)
            case .release: hasAddress.remove(sender)
            case .send(let packet, let receiver):
                for index in parts.indices where index != sender && parts[index] == parts[sender] {
                    let hardware = elections[index].setup.hardware
                    guard [.broadcast, hardware].contains(receiver), random.next(in: 1...100) > lossPercent else {
                        continue
                    }
                    if packet.claim == nil, hasAddress.contains(index) {
                        let reply = AddressPacket(sender: hardware, claim: Self.address, target: IPv4Address(0))
                        perform(elections[sender].receive(reply, at: now), of: sender)
                    }
                    perform(elections[index].receive(AddressPacket(packet.bytes)!, at: now), of: index)
                }
            }
        }
    }
}

@Suite struct AddressElectionTests {
    private func settled(_ seed: UInt64, devices: Int? = nil) throws -> (Cable, holder: Int) {
        var cable = Cable(devices: devices ?? 2 + Int(seed % 9), seed: seed)
        cable.pass(5_000 + Int64(seed) * 10)
        try #require(cable.holders.count == 1)
        return (cable, cable.holders[0])
    }

    @Test(arguments: 0..<30 as Range<UInt64>) func anotherDeviceHasItBeforeTheThirdRepetitionOfTCP(seed: UInt64) throws
    {
        var (cable, first) = try settled(seed)
        cable.parts[first] = nil
        cable.pass(1_200)
        let next = cable.holders
        #expect(next.count == 1)
        // It comes back.
        (cable.parts[first], cable.elections[first]) = (0, cable.election(first, at: cable.now))
        cable.hasAddress.remove(first)
        cable.pass(10_000)
        #expect(cable.holders == next && cable.elections.allSatisfy { $0.conflict(at: cable.now) == nil })
    }

    @Test(arguments: 0..<30 as Range<UInt64>) func theLargerPartKeepsItAfterASplit(seed: UInt64) throws {
        var (cable, _) = try settled(seed, devices: 5)
        let alone = Int(seed % 5)
        cable.parts[alone] = 1
        cable.pass(6_000)
        let others = cable.holders.filter { $0 != alone }
        #expect(cable.holders.count == 2)
        cable.parts[alone] = 0
        cable.pass(2_500)
        #expect(cable.holders == others)
    }

    @Test(arguments: 0..<30 as Range<UInt64>) func itIsHandedOverOnlyToADeviceThatWantsIt(seed: UInt64) throws {
        var (cable, first) = try settled(seed)
        cable.elections[first].setup.isWilling = false
        #expect(!cable.elections[first].isDispensable(at: cable.now))
        cable.pass(500)
        let next = cable.holders
        #expect(next.count == 1 && next != [first] && cable.elections[first].isDispensable(at: cable.now))
        for index in cable.parts.indices { cable.elections[index].setup.isWilling = false }
        cable.pass(10_000)
        #expect(cable.holders.count == 1)
    }

    @Test(arguments: 0..<30 as Range<UInt64>) func oneHolderIsLeftAfterAnyFaults(seed: UInt64) throws {
        var (cable, _) = try settled(seed)
        for _ in 0..<20 {
            cable.lossPercent = cable.random.next(in: 0...80)
            for index in cable.parts.indices { cable.parts[index] = cable.random.next(in: 0...2) }
            cable.pass(Int64(cable.random.next(in: 10...3_000)))
        }
        (cable.lossPercent, cable.parts) = (0, cable.parts.map { _ in 0 })
        cable.pass(5_000)
        #expect(cable.holders.count == 1)
    }

    @Test(arguments: 0..<30 as Range<UInt64>) func aDeviceOnWiFiTakesItOnlyWhenNoOtherIsLeft(seed: UInt64) throws {
        var (cable, first) = try settled(seed, devices: 3)
        let others = cable.parts.indices.filter { $0 != first }
        cable.elections[others[0]].setup.isWireless = true
        for (lost, next) in [(first, others[1]), (others[1], others[0])] {
            cable.parts[lost] = nil
            cable.pass(2_500)
            #expect(cable.holders == [next])
        }
    }

    @Test func anotherHostIsNamedAndNotPushedAside() throws {
        var (cable, holder) = try settled(1)
        let claim = AddressPacket(
            sender: HardwareAddress([8, 0, 0, 0, 0, 1]), claim: Cable.address, target: Cable.address)
        #expect(cable.elections[holder].receive(claim, at: cable.now) == [])
        #expect(cable.elections[holder].conflict(at: cable.now) == claim.sender && cable.elections[holder].isHolder)
        cable.pass(31_000)
        #expect(cable.elections[holder].conflict(at: cable.now) == nil)

        var election = cable.election(0, at: 0)
        for now in stride(from: 0, through: 31_000 as Int64, by: 100) {
            #expect(!(election.tick(at: now) + election.receive(claim, at: now)).contains(.take))
        }
        #expect(election.conflict(at: 31_000) == claim.sender)
    }
}
