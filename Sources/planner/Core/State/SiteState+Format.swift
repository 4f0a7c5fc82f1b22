import Contracts

extension Report {
    /// The newest format that its sender reads.
    var newestFormat: UInt32 { load.facts.labels[SiteFormat.label].flatMap { UInt32($0) } ?? SiteFormat.first }
}

/// The site's format: see ``SiteFormat``.
extension SiteState {
    /// Blocks after a change of the members in which the format stays.
    static let formatDelay: UInt64 = 10

    func supports(_ feature: SiteFormat.Feature) -> Bool { SiteFormat.supports(feature, in: format) }

    /// The newest format that a member reads, as its newest report says.
    func newestFormat(of node: NodeID) -> UInt32 { nodes[node]?.report?.newestFormat ?? SiteFormat.first }

    /// The newest format that all members read. A silent one counts with the first.
    private var commonFormat: UInt32 {
        members.map { nodes[$0.id]?.isSilent == false ? newestFormat(of: $0.id) : SiteFormat.first }.min() ?? format
    }

    /// Whether only ``formatDelay`` holds a later format back.
    var awaitsFormat: Bool { format < SiteFormat.newest && format < commonFormat }

    /// Raises the site's format if all members are there and read a later one.
    mutating func raiseFormat() {
        let common = commonFormat
        // The member that held the format back may just have gone. Another one may have gone back to an older version
        // while that was still possible, and its report of that needs some blocks.
        let isSoonAfterChange = membersSince > 0 && height < membersSince + Self.formatDelay
        if isSoonAfterChange, SiteFormat.supports(.raiseDelay, in: common) { return }
        format = max(format, common)
    }

    /// - Throws: ``Refusal`` for an order or a transaction with settings that not all members know yet.
    func check(formatOf value: some ByteCodable) throws(Refusal) {
        let needed = value.encodedFormat
        guard format < needed else { return }
        throw Refusal(
            .formatNotAgreed,
            "it has settings that an older version of Poise on \(members(holdingBack: needed).joined(separator: ", ")) doesn't know: "
                + "install the new version there first")
    }

    /// The names of the members that hold this format back. A silent one does so, too.
    public func members(holdingBack wanted: UInt32) -> [String] {
        guard format < wanted else { return [] }
        return members.filter { nodes[$0.id]?.isSilent != false || newestFormat(of: $0.id) < wanted }
            .map(\.name).sorted()
    }
}
