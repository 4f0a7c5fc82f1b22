/// Faults at exact moments, to try every one of them.
final class PlannedFaults {
    enum Kind: Hashable {
        /// The process dies before the effect.
        case crash
        /// The device loses its power before the effect.
        case powerCut
        /// The app's program fails.
        case exit
        case loss
        case duplication
    }

    /// Something that a fault can meet.
    enum Moment {
        case effect, request, reply

        var faults: [Kind] {
            switch self {
            case .effect: [.crash, .powerCut, .exit]
            case .request: [.loss, .duplication]
            case .reply: [.loss]
            }
        }
    }

    /// By the number of their moment.
    private let faults: [Int: Kind]
    /// Those since the counting began.
    private(set) var moments: [Moment] = []
    var isCounting = false
    /// Whether each crash and power cut also takes migrator's journal.
    var losesJournals = false

    init(_ faults: [Int: Kind]) { self.faults = faults }

    /// - Returns: the fault that was planned for this moment.
    func fault(at moment: Moment) -> Kind? {
        guard isCounting else { return nil }
        moments.append(moment)
        return faults[moments.count - 1]
    }
}
