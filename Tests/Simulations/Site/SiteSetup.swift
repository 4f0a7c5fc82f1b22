import Contracts
import SimulationKernel

/// The devices of a site: how many, which of them lie, and which join or leave.
struct SiteSetup {
    /// Devices that found the site. Their numbers come first.
    let founders: Int
    let rule: QuorumRule
    /// How many members vote at most, in a site that is quiet or becomes so; nil in another one.
    let voters: Int?
    /// Numbers of the devices that lie, in ascending order.
    let liars: [Int]
    let behaviours: [Liar.Behaviour]
    let membershipChanges: MembershipChanges

    /// All devices, those included that join later.
    var devices: Int { founders + (membershipChanges.invitationTime == nil ? 0 : 1) }

    /// How many members may lie: *f* of 3*f* + 1 with the quorum `byzantine`, none with `crash`.
    static func toleratedLiars(devices: Int, rule: QuorumRule) -> Int { rule == .byzantine ? (devices - 1) / 3 : 0 }

    /// Of 20 sites 16 have four devices, one has seven, and three have one, two, three or five with the quorum `crash`.
    /// But one quiet site in ten has ten to fourteen.
    init(_ time: SimulatedTime, _ options: SimulatedSite.Options, isQuiet: Bool) {
        let size = time.draw(0...19)
        let small = [1, 2, 3, 5][Int(time.draw(0...3))]
        let large = isQuiet && size < 2 ? Int(time.draw(10...14)) : nil
        founders = options.devices ?? large ?? (size < 16 ? 4 : size < 17 ? 7 : small)
        voters = !isQuiet ? nil : founders < 7 || large != nil && size == 0 ? 4 : 7
        rule = .standard(members: options.devices == nil && size >= 17 ? 3 : founders)
        let tolerated = Self.toleratedLiars(devices: min(founders, voters ?? .max), rule: rule)
        // One site of four has no liars.
        let drawn = time.chance(perMille: 250) ? 0 : Int(time.draw(min(1, tolerated)...tolerated))
        var numbers = Array(0..<founders)
        var liars: [Int] = []
        for _ in 0..<min(founders, options.liars ?? drawn) {
            liars.append(numbers.remove(at: Int(time.draw(0...numbers.count - 1))))
        }
        self.liars = liars.sorted()
        let all = Liar.Behaviour.allCases
        let behaviours = (0..<Int(time.draw(1...4))).map { _ in all[Int(time.draw(0...all.count - 1))] }
        self.behaviours = options.behaviours ?? behaviours
        membershipChanges =
            options.hasFixedMembers
            ? MembershipChanges() : MembershipChanges(time, founders: founders, rule: rule, liars: self.liars)
    }
}
