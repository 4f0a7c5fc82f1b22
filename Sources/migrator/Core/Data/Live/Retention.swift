import Contracts

/// Decides which of the states that were set aside a device keeps.
extension DataLedger {
    /// Milliseconds from one count of the ages to the next. Each is written to the disk.
    public static let ageInterval: Int64 = 600_000
    /// Milliseconds in which the site may undo an automatic update: an hour for its start, the watch, and two counts.
    public static let watchedAge: Int64 = 90 * 60_000

    /// The app's data from before updates.
    public func earlierStates(of app: String) -> [SetAsideData] {
        setAside.filter { $0.cause == .updated && $0.id.app == app }
    }

    /// The states that no rollback can reach once that of `id` is kept.
    ///
    /// - Parameter reachable: see ``DataForUpdate/reachable``.
    public func earlierStates(supersededBy id: AppIncarnation, restored: UInt64?, reachable: [UInt64]? = nil)
        -> [SetAsideData]
    {
        earlierStates(of: id.app).filter {
            $0.expires && $0.id != id && $0.id.incarnation != restored
                && reachable?.contains($0.id.incarnation) != true
        }
    }

    public mutating func addAge(_ elapsed: Int64) {
        for (index, entry) in setAside.enumerated() where entry.expires {
            // A move that fails needs it again.
            if !arrivals.contains(where: { $0.id == entry.id }) { setAside[index].age += elapsed }
        }
    }

    public var expired: [SetAsideData] {
        setAside.filter { entry in
            let lifetime = entry.cause == .updated ? DataForUpdate.lifetime : SetAsideData.lifetime
            // The first count has time from before.
            return entry.expires && entry.age >= lifetime + Self.ageInterval
        }
    }

    /// The states that may give way on a full disk. Replaced and exchanged ones may have writes that no other has.
    ///
    /// - Parameter updating: the apps whose update or rollback is under way.
    public func dispensableStates(updating: Set<String>) -> [KeptCopy] {
        setAside.compactMap { entry in
            switch entry.cause {
            case .replaced, .exchanged: return nil
            case .moved: return KeptCopy(kind: .moved, name: entry.name.name, place: entry.place)
            case .updated:
                guard entry.expires, !entry.isNeeded, !updating.contains(entry.id.app) else { return nil }
                return KeptCopy(kind: .earlierState, name: entry.id.app, place: entry.place)
            }
        }
    }
}

extension SetAsideData {
    /// Whether the device removes it by itself. Never what a rollback has set aside: no other state has those writes.
    public var expires: Bool { cause != .exchanged && neededUntilAge != DataForUpdate.lifetime }

    /// Whether the site may still bring it back by itself, to undo an automatic update.
    public var isNeeded: Bool { expires && age < neededUntilAge ?? 0 }
}

extension DataForUpdate {
    /// See ``SetAsideData/neededUntilAge``. What a rollback keeps is the only state with the writes since the update.
    public var neededUntilAge: Int64? { restores != nil ? Self.lifetime : needsWayBack ? DataLedger.watchedAge : nil }
}

/// Something that the operator must know about an app's way back.
public struct RollbackNotice: Codable, Hashable, Sendable {
    /// Milliseconds for which it is shown.
    private static let lifetime: Int64 = 86_400_000

    public var text: String
    /// Milliseconds since 1970.
    public var time: Int64
    /// The incarnation whose data has given way, if that is the news.
    public var lost: UInt64?

    public init(_ text: String, time: Int64, lost: UInt64? = nil) {
        self.text = text
        self.time = time
        self.lost = lost
    }

    public func isShown(at now: Int64) -> Bool { now - time < Self.lifetime }
}
