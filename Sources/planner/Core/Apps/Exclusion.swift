public import Contracts

/// A node that could not take the app: not asked again before `until`.
public struct Exclusion: FieldCodable, Hashable {
    public var node: NodeID
    /// Block time in milliseconds.
    public var until: Int64
    /// How many moves of the app to this node have failed, each soon after the one before.
    public var failures: UInt32 = 1

    public static let fields = ByteFields(
        Self.init, .value(\.node), .value(\.until), ByteField<Self, UInt32>.since(2, .value(\.failures), default: 1))

    /// Milliseconds until the next try. A move that fails stops the app for moments, so this grows to a day.
    static func time(after failures: UInt32) -> Int64 {
        min(86_400_000, SiteState.exclusionTime << (2 * Int64(min(failures, 10) - 1)))
    }

    /// Whether the next failure would be the first again.
    func isOver(at time: Int64, format: UInt32) -> Bool {
        until + (SiteFormat.supports(.moveBackOff, in: format) ? Self.time(after: failures) : 0) <= time
    }
}
