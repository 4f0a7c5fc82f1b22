import Contracts
import Testing

@testable import MigratorCore

@Suite struct FenceLeaseTests {
    private var fence: Fence? {
        var placement = Placement(height: 1, here: .zero, network: .standard, nodes: [], apps: [])
        placement.fenceSession = 1
        return Fence(placement)
    }

    @Test func heartbeatsProlongALeaseButOnlyABlockBeginsOne() {
        var lease = FenceLease()
        lease.follow(fence, at: 1_000)
        _ = lease.receive(Heartbeat(leaseUntil: 5_000), at: 1_000)
        #expect(lease.hasLapsed(at: 1_000) && lease.request != 0)
        _ = lease.receive(proven: 2_000)
        #expect(lease.end == 5_000)
        _ = lease.receive(Heartbeat(leaseUntil: 8_000), at: 4_999)
        #expect(lease.end == 8_000)
        let request = lease.request
        _ = lease.receive(Heartbeat(leaseUntil: 12_000), at: 8_000)
        #expect(lease.hasLapsed(at: 8_000) && lease.request != request)
    }

    @Test func aNewFenceBeginsWithALeaseAndARestartProlongsOnlyAValidOne() {
        var lease = FenceLease()
        lease.follow(nil, at: 0)
        lease.follow(fence, at: 1_000)
        var late = lease
        let prolonged = [lease.outlastRestart(at: 2_000), late.outlastRestart(at: 9_000)]
        #expect(prolonged == [true, false] && lease.end == 2_000 + LeaseTerms.restartTime)
    }
}
