import Contracts
import SimulationKernel

/// Devices that join and leave a site while it runs.
struct MembershipChanges: CustomStringConvertible {
    struct Departure {
        enum Kind: String {
            /// The device leaves by itself, after its apps have moved away.
            case leave = "leaves"
            case dismissal = "is dismissed"
        }

        var device: Int
        var kind: Kind
        var time: Int64
    }

    /// When the operator invites one more device; nil: never.
    private(set) var invitationTime: Int64?
    private(set) var departure: Departure?

    /// No changes.
    init() {}

    /// One site of five has changes.
    init(_ time: SimulatedTime, founders: Int, rule: QuorumRule, liars: [Int]) {
        guard time.chance(perMille: 200) else { return }
        let kind = time.draw(0...3)
        if kind < 3 { invitationTime = time.draw(3_000...8_000) }
        guard kind > 0, founders > 1 || invitationTime != nil else { return }
        // Where one device fewer would tolerate fewer liars than there are, a liar leaves.
        let tolerated = SiteSetup.toleratedLiars(devices: founders - 1, rule: rule)
        let mustBeLiar = invitationTime == nil && liars.count > tolerated
        let device = mustBeLiar ? liars[0] : Int(time.draw(0...founders - 1))
        let isLeave = time.chance(perMille: 600)
        departure = Departure(device: device, kind: isLeave ? .leave : .dismissal, time: time.draw(4_500...10_000))
    }

    var isEmpty: Bool { invitationTime == nil && departure == nil }

    var description: String {
        let joining = invitationTime.map { "one more device is invited at \($0)" }
        let leaving = departure.map { "pi\($0.device + 1) \($0.kind.rawValue) from \($0.time) on" }
        return [joining, leaving].compactMap { $0 }.joined(separator: ", ")
    }
}
